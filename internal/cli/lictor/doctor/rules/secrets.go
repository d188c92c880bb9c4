package rules

import (
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// secrets checks each secret of the mesh once, as a possible cause for all services that have it.
func secrets(r report, f *facts.Facts) {
	if len(f.ECS.Deployments) == 0 {
		r.skipWithoutTasks(f, "no task to check")
		return
	}
	users := map[string][]configentry.Service{}
	for _, d := range f.ECS.Deployments {
		for _, s := range d.MeshSecrets() {
			users[s.ValueFrom] = append(users[s.ValueFrom], d.Subject())
		}
	}
	seen := map[string]bool{}
	eachDeployment(r, f, func(r report, d *facts.Deployment) {
		for _, s := range d.MeshSecrets() {
			if !seen[s.ValueFrom] {
				seen[s.ValueFrom] = true
				r.affects = users[s.ValueFrom]
				secret(r.aboutThe(finding.AboutSecret, s.ValueFrom), f, d, s)
			}
		}
	})
	executionRoles(r, f)
	if r.isEmpty() {
		r.ok("the tasks use no mesh secrets")
	}
}

func secret(r report, f *facts.Facts, d *facts.Deployment, s taskdef.Secret) {
	from := s.ValueFrom
	value, err := f.Secrets[from].Get()
	notFound := lictor.IsErrorCode(err, "ResourceNotFoundException")
	switch key := logging.Secret(strings.TrimSpace(value)); {
	case d.SecretRegion(from) != d.Region():
		r.add(finding.SecretInOtherRegion, values{
			"secret": from, "secret_region": d.SecretRegion(from), "task": d.Name(), "region": d.Region(),
		})
	case lictor.IsErrorCode(err, "AccessDeniedException"):
		r.skip(finding.SkippedForAWSAccess, "%s: the AWS credentials lack permission to read it", from)
	case lictor.IsErrorCode(err, "ParameterNotFound"):
		r.add(finding.ParameterMissing, values{"parameter": from})
	case notFound && strings.Contains(err.Error(), facts.MissingValue), err == nil && value == "":
		r.add(finding.SecretEmpty, values{"secret": from})
	case notFound:
		r.add(finding.SecretMissing, values{"secret": from})
	case err != nil:
		r.fail(err, "cannot read the secret %s", from)
	case s.Name == inspect.GossipVariable && facts.GossipKeyBits(key) == 0:
		r.add(finding.SecretNotGossipKey, values{"secret": from})
	case s.Name == inspect.GossipVariable:
		keyInKeyring(r, f, key)
	case s.Name == inspect.TokenVariable:
		r.ok("the secret %s has a value", from)
	default:
		certificateSecret(r, f, "the secret "+from, value)
	}
}

// certificateSecret checks a secret with CA certificates, which it reads as tasks do.
func certificateSecret(r report, f *facts.Facts, source, value string) {
	text, err := textfile.PEM([]byte(textfile.Trim(value)))
	if err != nil {
		r.add(finding.CertificateMalformed, values{"source": source, "error": err})
		return
	}
	certificatesInPEM(r, f, source, text, true)
}

package security

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// tlsSwitches has the safe value of each variable and flag that can disable TLS or its verification.
var tlsSwitches = map[string]bool{
	"CONSUL_HTTP_SSL_VERIFY": true, "DP_TLS_DISABLED": false, "DP_TLS_INSECURE_SKIP_VERIFY": false,
	"-tls-disabled": false, "-tls-insecure-skip-verify": false,
}

const staticTokenVariable = "DP_CREDENTIAL_STATIC_TOKEN" //nolint:gosec // the name of a variable

var (
	secretSettings = []string{inspect.TokenVariable, inspect.GossipVariable, staticTokenVariable, "-static-token"}
	// tokenSetting matches the other names under which applications and libraries take a token.
	tokenSetting = regexp.MustCompile(`(?i)^-token$|(consul|lictor).*token$`)
	tokenSecret  = regexp.MustCompile(`(?i)(consul|lictor)[^:]*token`)
	// serverSecret matches the names that the modules and Consul's guides give to the management token and to the servers' private keys.
	serverSecret = regexp.MustCompile(`(?i:(management|bootstrap)[-_]?token)|-(ca|server)-key-\d{18}|CaKey`)
	commandWord  = regexp.MustCompile(`[^\s;&|]+`)
)

// settingsOf returns a container's variables, and the flags and assignments in its command, which can be a shell's.
func settingsOf(c *taskdef.Container) []taskdef.NameValue {
	all := slices.Clone(c.Environment)
	text := strings.NewReplacer(`"`, "", "'", "", " --", " -").Replace(" " + strings.Join(slices.Concat(c.EntryPoint, c.Command), " "))
	words := commandWord.FindAllString(text, -1)
	for i, word := range words {
		name, value, assigned := strings.Cut(word, "=")
		switch _, isSwitch := tlsSwitches[name]; {
		case assigned || !strings.HasPrefix(name, "-"):
		case isSwitch:
			value = "true"
		case i+1 < len(words):
			value = words[i+1]
		}
		all = append(all, taskdef.NameValue{Name: name, Value: value})
	}
	return slices.DeleteFunc(all, func(s taskdef.NameValue) bool { return s.Value == "" })
}

func (t *reviewedTask) reviewDefinition(lines review.Lines) {
	if len(t.definition.ContainerDefinitions) == 0 {
		lines.Report(finding.DefinitionNotReviewed, t.Service, finding.Values{"arn": t.task.TaskDefinitionARN}, taskLines...)
		return
	}
	for i := range t.definition.ContainerDefinitions {
		t.reviewContainer(lines, &t.definition.ContainerDefinitions[i])
	}
	if t.config == nil {
		lines.Report(finding.TaskConfigNotReviewed, t.Service, finding.Values{
			"task": t.definition.Name(),
		}, review.TaskLogins, review.TaskTLS)
		return
	}
	t.reviewConfig(lines, t.config)
	for _, c := range t.definition.MeshContainers() { // each has its own copy
		if config := ecsconfig.WithoutAgent(c.Getenv); config != nil && t.config.Dataplane && !t.config.Sidecar {
			t.reviewConfig(lines, config)
		}
	}
}

func (t *reviewedTask) reviewContainer(lines review.Lines, c *taskdef.Container) {
	where, hidden := t.describe(c), ""
	clues := strings.Join(slices.Concat([]string{c.Name, path.Base(c.Image)}, c.EntryPoint, c.Command), " ")
	ofMesh := c.IsSidecar() || strings.Contains(clues, "dataplane") || strings.Contains(c.Name, "consul-") ||
		slices.Contains(c.VariableNames(), ecsconfig.EnvironmentVariable)
	if ofMesh {
		hidden = inspect.HiddenSettings(c)
	}
	for _, s := range c.Secrets {
		if _, isSwitch := tlsSwitches[s.Name]; isSwitch {
			hidden = "the secret " + s.Name
		}
		t.reviewSecret(lines, c, s)
	}
	for _, s := range settingsOf(c) {
		safe, isSwitch := tlsSwitches[s.Name]
		switch on, err := strconv.ParseBool(s.Value); {
		case isPlainSecret(s):
			lines.Report(finding.SecretInDefinition, t.Service, finding.Values{
				"container": where, "variable": s.Name, review.Extent: c.Name + " " + s.Name,
			}, review.TaskSecrets)
		case !ofMesh && strings.HasPrefix(s.Name, "-"): // of another program
		case isSwitch && err != nil:
			hidden = "an unknown value of " + s.Name
		case isSwitch && on != safe:
			lines.Report(finding.TLSSwitchedOff, t.Service, finding.Values{
				"container": where, "setting": s.Name, "value": on, review.Extent: c.Name + " " + s.Name,
			}, review.TaskTLS)
		case s.Name == "-config-file" && (t.config == nil || s.Value != path.Join(t.config.BootstrapDir, "consul-dataplane.json")):
			hidden = "a -config-file that mesh-init has not written"
		case ofMesh && (s.Name == ecsconfig.AddressVariable || s.Name == ecsconfig.EnvironmentVariable) && !slices.Contains(c.Environment, s):
			hidden = s.Name + " in its command"
		}
	}
	if hidden != "" {
		lines.Report(finding.TaskTLSNotReviewed, t.Service, finding.Values{
			"container": where, "source": hidden, review.Extent: c.Name + " " + hidden,
		}, review.TaskTLS)
	}
}

func isPlainSecret(s taskdef.NameValue) bool {
	if slices.Contains(secretSettings, s.Name) {
		return !strings.HasPrefix(s.Value, "$")
	}
	return tokenSetting.MatchString(s.Name) && uuid.Valid(s.Value)
}

// reviewSecret reviews an entry of a container's secrets by its names, since the review reads no secret.
func (t *reviewedTask) reviewSecret(lines review.Lines, c *taskdef.Container, s taskdef.Secret) {
	values := finding.Values{
		"container": t.describe(c), "variable": s.Name, "secret": s.ValueFrom, review.Extent: c.Name + " " + s.Name + " " + s.ValueFrom,
	}
	isToken := tokenSetting.MatchString(s.Name) || tokenSecret.MatchString(s.ValueFrom) || s.Name == staticTokenVariable
	if serverSecret.MatchString(s.ValueFrom) {
		lines.Report(finding.TaskHasServerSecret, t.Service, values, review.TaskSecrets)
	} else if isToken || serverSecret.MatchString(s.Name) {
		lines.Report(finding.TaskTokenNotReviewed, t.Service, values, review.TaskSecrets)
	}
}

func (t *reviewedTask) describe(c *taskdef.Container) string {
	return fmt.Sprintf("container %q of %s", c.Name, t.definition.Name())
}

func (t *reviewedTask) reviewConfig(lines review.Lines, c *ecsconfig.Config) {
	values := finding.Values{"task": t.definition.Name(), review.Extent: t.Service} // each deployment has another revision
	if !c.ConsulLogin.Enabled {
		lines.Report(finding.TaskDoesNotLogIn, t.Service, values, review.TaskLogins)
	}
	switch s := c.ConsulServers; {
	case c.ConsulHTTPAddr == "":
		lines.Report(finding.AgentTLSNotReviewed, t.Service, values, review.TaskTLS)
	case !strings.HasPrefix(strings.ToLower(c.ConsulHTTPAddr), "https://"):
		lines.Report(finding.TaskUsesPlainHTTP, t.Service, values, review.TaskTLS)
	case s != nil && c.Dataplane && !*cmp.Or(s.GRPC.TLS, s.Defaults.TLS, new(true)):
		lines.Report(finding.TaskUsesPlainGRPC, t.Service, values, review.TaskTLS)
	}
}

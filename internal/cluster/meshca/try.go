package meshca

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/ca"
)

// minIntermediateLife leaves a day when the renewal, after a third of it, fails.
const minIntermediateLife = 37 * time.Hour

// Tried are settings that work.
type Tried struct {
	Root     ca.Root
	Config   ca.Config // without secrets
	Warnings []string
}

// Try has the external provider in spec sign an intermediate, which this server keeps. All errors have the kind errs.Invalid.
func (s *Signers) Try(ctx context.Context, spec ca.RootSpec) (Tried, error) {
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	config, given := spec.Settings.Config, spec.Settings.External
	spec.Settings.External = s.withStoredSecrets(&spec)
	by, err := s.Open(config.Provider, spec.Settings.External)
	if err != nil {
		return Tried{}, err
	}
	var warnings []string
	root, err := ca.NewExternalRoot(ctx, by, spec)
	if err == nil {
		warnings, err = s.trySigning(ctx, by, &root, config.IntermediateTTL())
	}
	if err != nil {
		return Tried{}, errs.Errorf(errs.Invalid, "could not initialize provider %s: %s", config.Provider, err.Error())
	}
	config.Written, config.State = config.Show(), root.ProviderState
	for key := range given {
		delete(config.Written, key)
	}
	maps.Copy(config.Written, by.PublicSettings())
	return Tried{root, config, append(warnings, by.Warnings()...)}, nil
}

// withStoredSecrets returns the provider's settings. If they are exactly those that the API shows, the stored secrets are added:
// after any change, such as of an address, the secrets could reach someone else.
func (s *Signers) withStoredSecrets(spec *ca.RootSpec) map[string]any {
	for _, known := range spec.Known {
		stored, err := known.ExternalSettings()
		if err != nil || known.Provider != spec.Settings.Provider {
			continue
		}
		if by, err := s.Open(known.Provider, stored); err == nil && reflect.DeepEqual(by.PublicSettings(), spec.Settings.External) {
			return stored
		}
	}
	return spec.Settings.External
}

func (s *Signers) trySigning(ctx context.Context, by ca.External, root *ca.Root, life time.Duration) (warnings []string, err error) {
	now := time.Now().UTC()
	tried, err := ca.NewIntermediate(ctx, by, root, life, now)
	if err != nil {
		return nil, err
	}
	if got, want := tried.NotAfter.Sub(now).Round(time.Minute), min(life, minIntermediateLife); got < want-minLeafLife {
		return nil, fmt.Errorf("its intermediate certificates last %s, but servers need %s to outlast an outage: raise the provider's "+
			"maximum lifetime, use a CA that expires later, or lower IntermediateCertTTL", got, want)
	}
	if warnings, err = s.CheckConstraints(ctx, ca.Signer{Root: root, Issuer: tried}, now); err == nil {
		s.use(root, tried, life)
	}
	return warnings, err
}

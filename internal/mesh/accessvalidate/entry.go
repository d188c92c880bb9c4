// Package accessvalidate validates the config entries that control access: intentions and JWT providers. Unlike
// envoyvalidate it does without the generated types of Envoy's API, so the state machine can import it.
package accessvalidate

import "github.com/lictor/lictor/internal/model/configentry"

// Entry returns errs.Invalid for intentions and JWT providers that Envoy would reject. Other kinds are accepted with any
// settings, as in released versions. Do not call Entry while applying the log: stored entries may be invalid.
func Entry(e *configentry.Entry) error {
	switch {
	case e.ServiceIntentions != nil:
		for i := range e.ServiceIntentions.Sources {
			if err := e.ServiceIntentions.Sources[i].CheckPermissions(); err != nil {
				return err
			}
		}
	case e.JWTProvider != nil:
		return checkKeySet(e.JWTProvider)
	}
	return nil
}

package configentry

import (
	"fmt"
	"maps"
	"reflect"
	"strings"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// ValueWarnings returns a warning for each value that proxies accept, but do not apply as it is written. Writes return these too.
// Unlike Warnings they are only advice, and change no status.
func (e *Entry) ValueWarnings() []string {
	f := &warnings{}
	if e.ProxyDefaults != nil {
		config := maps.Clone(e.ProxyDefaults.Config)
		maps.DeleteFunc(config, func(key string, value any) bool {
			_, isText := value.(string)
			return isText && strings.EqualFold(key, "protocol") // Warnings has it
		})
		for _, text := range envoyconfig.ValueWarnings(config) {
			*f = append(*f, "Config: "+text)
		}
	}
	if e.Mesh != nil && e.Mesh.TLS != nil {
		f.addMeshCipherSuites("TLS.Incoming", e.Mesh.TLS.Incoming)
		f.addMeshCipherSuites("TLS.Outgoing", e.Mesh.TLS.Outgoing)
	}
	for _, content := range []any{e.ServiceDefaults, e.IngressGateway, e.APIGateway, e.HTTPRoute, e.TCPRoute} {
		f.addPassiveChecks("", reflect.ValueOf(content))
	}
	return *f
}

// addMeshCipherSuites adds a warning if no suite works with the EC keys of leaf certificates. settings may be nil.
func (f *warnings) addMeshCipherSuites(path string, settings *DirectionalTLS) {
	if settings == nil || len(settings.CipherSuites) == 0 {
		return
	}
	for _, name := range settings.CipherSuites {
		if strings.Contains(name, "ECDSA") { // in both IANA's and OpenSSL's names
			return
		}
	}
	*f = append(*f, path+".CipherSuites has no ECDSA suite, which the certificates of services need, so calls with TLS 1.2 will fail. "+
		"Add one, such as TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256")
}

// addPassiveChecks adds the warnings of each PassiveHealthCheck in v, whose path is "" or ends with a dot.
func (f *warnings) addPassiveChecks(path string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		f.addPassiveChecks(path, v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			f.addPassiveChecks(fmt.Sprintf("%s[%d].", strings.TrimSuffix(path, "."), i), v.Index(i))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if !field.IsExported() || value.IsZero() {
				continue
			}
			if check, ok := value.Interface().(*PassiveHealthCheck); ok {
				check.warnOfValues(f, path)
				continue
			}
			f.addPassiveChecks(path+field.Name+".", value)
		}
	}
}

// warnOfValues covers the fields whose valid values may be changed.
func (c *PassiveHealthCheck) warnOfValues(f *warnings, path string) {
	values := map[string]any{"Interval": int64(c.Interval)}
	if c.BaseEjectionTime != nil {
		values["BaseEjectionTime"] = int64(*c.BaseEjectionTime)
	}
	if c.MaxEjectionPercent != nil {
		values["MaxEjectionPercent"] = *c.MaxEjectionPercent
	}
	for _, text := range envoyconfig.UpstreamValueWarnings(map[string]any{"PassiveHealthCheck": values}) {
		*f = append(*f, path+text)
	}
}

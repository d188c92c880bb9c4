package envoyvalidate

import (
	accesslog "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/file/v3"   // registers the type of access logs in files
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stream/v3" // registers the type of access logs on stdout and stderr

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// AccessLog returns the Envoy resource of an access log; nil if the log is disabled.
func AccessLog(l envoyconfig.AccessLogs) (*accesslog.AccessLog, error) {
	o, err := l.EnvoyConfig()
	if o == nil || err != nil {
		return nil, err
	}
	m := &accesslog.AccessLog{}
	_, err = decode(o, m, knownFields)
	return m, err
}

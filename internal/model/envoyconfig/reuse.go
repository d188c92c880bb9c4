package envoyconfig

// ReuseKey is the key of a proxy's Config that lets two built-in proxies give an idle TLS connection the next connection.
const ReuseKey = "reuse_connections"

// Reuse has the settings for the reuse of connections.
type Reuse struct {
	ReuseConnections bool `mapstructure:"reuse_connections"`
}

// ReuseEnabled reports whether a proxy's Config asks for the reuse of connections. An invalid value does not.
func ReuseEnabled(config map[string]any) bool {
	var settings Reuse
	return Decode(config, &settings) == nil && settings.ReuseConnections
}

package envoyconfig

// ReuseKey is the key of a proxy's Config that, if false, stops a built-in proxy from giving an idle TLS connection the next connection.
const ReuseKey = "reuse_connections"

// Reuse has the settings for the reuse of connections.
type Reuse struct {
	ReuseConnections bool `mapstructure:"reuse_connections"`
}

// ReuseEnabled reports whether a proxy's Config leaves the reuse of connections on. An invalid value does not.
func ReuseEnabled(config map[string]any) bool {
	settings := Reuse{ReuseConnections: true}
	return Decode(config, &settings) == nil && settings.ReuseConnections
}

package ecsserver

import "strings"

// MeshCAKeyVariable is the environment variable with the ARN of the KMS key for a new cluster's mesh CA. It is no field of
// PlaneConfig, whose unknown fields older images reject.
const MeshCAKeyVariable = "LICTOR_MESH_CA_KEY"

// defaultToKMS adds the provider aws-kms to the user's configuration, unless that chooses a provider or a key itself. The agent uses
// these settings only for a cluster without a root.
func (c *PlaneConfig) defaultToKMS(key string) {
	if key == "" {
		return
	}
	connect, isBlock := block(c.Overlay["connect"])
	settings, hasSettings := block(connect["ca_config"])
	if provider := connect["ca_provider"]; !isBlock || !hasSettings || provider != nil && provider != "aws-kms" {
		return
	}
	for name := range settings {
		switch strings.ToLower(strings.ReplaceAll(name, "_", "")) {
		case "keyid":
			key = ""
		case "privatekey", "privatekeytype", "privatekeybits", "rootcert":
			return
		}
	}
	if key != "" {
		settings["key_id"] = key
	}
	if c.Overlay == nil {
		c.Overlay = object{}
	}
	c.Overlay["connect"], connect["ca_provider"], connect["ca_config"] = connect, "aws-kms", settings
}

// block returns a block of a configuration in JSON, which may be absent or the only element of a list.
func block(value any) (object, bool) {
	if list, ok := value.([]any); ok && len(list) == 1 {
		value = list[0]
	}
	if value == nil {
		return object{}, true
	}
	members, ok := value.(object)
	return members, ok
}

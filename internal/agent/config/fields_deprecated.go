package config

import "strings"

// deprecatedFields are keys that are still accepted, with a warning.
var deprecatedFields = []field{
	{key: "acl.tokens.master", replacement: "acl.tokens.initial_management"},
	{key: "acl.tokens.agent_master", replacement: "acl.tokens.agent_recovery"},
	{key: "acl_datacenter", replacement: "primary_datacenter"},
	{key: "acl_default_policy", replacement: "acl.default_policy"},
	{key: "acl_down_policy", replacement: "acl.down_policy"},
	{key: "acl_token", replacement: "acl.tokens.default"},
	{key: "acl_agent_token", replacement: "acl.tokens.agent"},
	{key: "acl_agent_master_token", replacement: "acl.tokens.agent_recovery"},
	{key: "acl_master_token", replacement: "acl.tokens.initial_management"},
	{key: "acl_replication_token", replacement: "acl.tokens.replication"},
	{key: "acl_ttl", kind: duration, replacement: "acl.token_ttl"},
	{key: "enable_acl_replication", kind: boolean, replacement: "acl.enable_token_replication"},
	{key: "acl_enforce_version_8", kind: boolean, replacement: "-"},
	{key: "tls_prefer_server_cipher_suites", kind: boolean, replacement: "-"},
	{key: "ca_file", replacement: "tls.defaults.ca_file"},
	{key: "ca_path", replacement: "tls.defaults.ca_path"},
	{key: "cert_file", replacement: "tls.defaults.cert_file"},
	{key: "key_file", replacement: "tls.defaults.key_file"},
	{key: "tls_min_version", replacement: "tls.defaults.tls_min_version", convert: minVersion},
	{key: "tls_cipher_suites", replacement: "tls.defaults.tls_cipher_suites"},
	{key: "verify_incoming", kind: boolean, replacement: "tls.defaults.verify_incoming"},
	{key: "verify_incoming_rpc", kind: boolean, replacement: "tls.internal_rpc.verify_incoming"},
	{key: "verify_incoming_https", kind: boolean, replacement: "tls.https.verify_incoming"},
	{key: "verify_outgoing", kind: boolean, replacement: "tls.defaults.verify_outgoing"},
	{key: "verify_server_hostname", kind: boolean, replacement: "tls.internal_rpc.verify_server_hostname"},
	{key: "start_join", flag: "join", kind: list, replacement: "retry_join"},
	{key: "start_join_wan", flag: "join-wan", kind: list, replacement: "retry_join_wan"},
	{key: "ui", kind: boolean, replacement: "ui_config.enabled"},
	{key: "ui_dir", replacement: "ui_config.dir"},
	{key: "ui_content_path", replacement: "ui_config.content_path"},
	{key: "non_voting_server", flag: "non-voting-server", kind: boolean, replacement: "read_replica"},
	{key: "raft_boltdb", kind: opaque, replacement: "raft_logstore.boltdb"},
}

// minVersion turns tls10 … tls13 into the spelling of today.
func minVersion(old string) string {
	if minor, ok := strings.CutPrefix(old, "tls1"); ok && len(minor) == 1 {
		return "TLSv1_" + minor
	}
	return old
}

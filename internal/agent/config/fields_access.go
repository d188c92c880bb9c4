package config

var accessFields = []field{
	{key: "acl.enabled", kind: boolean, def: "false", into: func(c *conf) any { return &c.ACL.Enabled },
		note: "Enable ACLs."},
	{key: "acl.default_policy", def: "allow", into: func(c *conf) any { return &c.ACL.DefaultPolicy },
		note: "Result when no ACL rule matches: allow or deny."},
	{key: "acl.down_policy", def: "extend-cache", into: func(c *conf) any { return &c.ACL.DownPolicy },
		note: "How a client agent treats tokens while no server responds: allow, deny, extend-cache or async-cache."},
	{key: "acl.token_ttl", kind: duration, def: "30s", into: func(c *conf) any { return &c.ACL.TokenTTL },
		note: "How long a client agent caches a token."},
	{key: "acl.policy_ttl", kind: duration, def: "30s", into: func(c *conf) any { return &c.ACL.PolicyTTL },
		note: "How long a client agent caches a policy."},
	{key: "acl.role_ttl", kind: duration, def: "30s", into: func(c *conf) any { return &c.ACL.RoleTTL },
		note: "How long a client agent caches a role."},
	{key: "acl.enable_key_list_policy", kind: boolean, def: "false", into: func(c *conf) any { return &c.ACL.EnableKeyListPolicy },
		note: "Require an ACL rule with policy = \"list\", not just \"read\", to list KV keys by prefix."},
	{key: "acl.enable_token_persistence", kind: boolean, def: "false", into: func(c *conf) any { return &c.ACL.TokenPersistence },
		note: "Keep agent tokens that were set through the API across restarts, by saving them in the data directory."},
	{key: "acl.enable_token_replication", kind: boolean, def: "false", into: func(c *conf) any { return &c.ACL.TokenReplication }, missingFeature: noWAN,
		note: "Replicate tokens from the primary datacenter."},
	{key: "acl.tokens.initial_management", into: func(c *conf) any { return &c.ACL.Tokens.InitialManagement },
		note: "Secret of a token with all permissions, created when the cluster elects its first leader."},
	{key: "acl.tokens.control_plane", into: func(c *conf) any { return &c.ACL.Tokens.ControlPlane },
		note: "Set by lictor ecs-control-plane on its server: a secret with all permissions that only this server accepts. " +
			"The server then reports each use of the management token."},
	{key: "acl.tokens.default", reload: true, into: func(c *conf) any { return &c.ACL.Tokens.Default },
		note: "Token used for requests that carry no token, except on routes that act on the caller's token, such as /v1/acl/token/self."},
	{key: "acl.tokens.agent", reload: true, into: func(c *conf) any { return &c.ACL.Tokens.Agent },
		note: "Token for the agent's own operations, such as auto_encrypt. If unset, the agent uses acl.tokens.default."},
	{key: "acl.tokens.agent_recovery", reload: true, into: func(c *conf) any { return &c.ACL.Tokens.AgentRecovery },
		note: "Emergency token for this agent's /v1/agent endpoints. The agent verifies it locally, so it works while no server responds."},
	{key: "acl.tokens.replication", into: func(c *conf) any { return &c.ACL.Tokens.Replication }, missingFeature: noWAN,
		note: "Token for replication from the primary datacenter."},
	{key: "acl.tokens.config_file_service_registration", reload: true, into: func(c *conf) any { return &c.ACL.Tokens.ConfigFileServiceRegistration },
		note: "Token that registers the services defined in configuration files."},
	{key: "acl.tokens.dns", reload: true, into: func(c *conf) any { return &c.ACL.Tokens.DNS },
		note: "Token for DNS queries."},
}

// tlsFields returns the fields of the tls stanza: equal fields in defaults and for each protocol, which come later in
// the table and override the defaults.
func tlsFields() []field {
	type listener = TLSListener
	sections := []struct {
		name string
		of   func(*conf) []*listener
	}{
		{"defaults", func(c *conf) []*listener { return []*listener{&c.TLS.InternalRPC, &c.TLS.HTTPS, &c.TLS.GRPC} }},
		{"https", func(c *conf) []*listener { return []*listener{&c.TLS.HTTPS} }},
		{"internal_rpc", func(c *conf) []*listener { return []*listener{&c.TLS.InternalRPC} }},
		{"grpc", func(c *conf) []*listener { return []*listener{&c.TLS.GRPC} }},
	}
	rows := []struct {
		field
		at   func(*listener) any
		only string // the only section besides defaults with this field; empty means all
	}{
		{field{key: "ca_file", note: "PEM file with the CA certificates that verify peer certificates."},
			func(l *listener) any { return &l.CAFile }, ""},
		{field{key: "ca_path", note: "Directory of PEM files with the CA certificates that verify peer certificates."},
			func(l *listener) any { return &l.CAPath }, ""},
		{field{key: "cert_file", note: "PEM file with the certificate that the agent presents."},
			func(l *listener) any { return &l.CertFile }, ""},
		{field{key: "key_file", note: "PEM file with the private key for cert_file."}, func(l *listener) any { return &l.KeyFile }, ""},
		{field{key: "tls_min_version", def: "TLSv1_2", note: "Minimum TLS version: TLSv1_0, TLSv1_1, TLSv1_2 or TLSv1_3."},
			func(l *listener) any { return &l.MinVersion }, ""},
		{field{key: "tls_cipher_suites", defNote: "Go's", note: "Cipher suites up to TLS 1.2, separated by commas."}, func(l *listener) any { return &l.CipherSuites }, ""},
		{field{key: "verify_incoming", kind: boolean, def: "false", note: "Require a client certificate on incoming connections."},
			func(l *listener) any { return &l.VerifyIncoming }, ""},
		{field{key: "verify_outgoing", kind: boolean, def: "false", note: "Use TLS for outgoing connections, " +
			"and verify the server's certificate."}, func(l *listener) any { return &l.VerifyOutgoing }, ""},
		{field{key: "verify_server_hostname", kind: boolean, def: "false",
			note: "On outgoing connections, require server.<datacenter>.<domain> in the server's certificate."},
			func(l *listener) any { return &l.VerifyServerHostname }, "internal_rpc"},
		{field{key: "use_auto_cert", kind: boolean, def: "false", note: "Present the auto_encrypt certificate on the gRPC port."},
			func(l *listener) any { return &l.UseAutoCert }, "grpc"},
	}
	var all []field
	for _, s := range sections {
		for _, r := range rows {
			if r.only != "" && r.only != s.name && s.name != "defaults" || r.only == "grpc" && s.name == "defaults" {
				continue
			}
			f := r.field
			f.key, f.reload = "tls."+s.name+"."+f.key, r.only != "grpc"
			if s.name != "defaults" {
				f.def, f.defNote = "", "tls.defaults"
			}
			f.into = func(c *conf) any {
				var all []any
				for _, l := range s.of(c) {
					all = append(all, r.at(l))
				}
				return all
			}
			all = append(all, f)
		}
	}
	return all
}

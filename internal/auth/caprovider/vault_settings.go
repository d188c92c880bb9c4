package caprovider

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
)

// vault is a PKI secrets engine of Vault. It holds only settings: each operation connects and logs in.
type vault struct {
	base
	address                  string
	namespace, rootNamespace string // of the token, and of rootPath
	rootPath                 string
	token                    logging.Secret
	method                   authMethod // without token
	tls                      vaultTLS

	intermediatePath, intermediateNamespace string // only for a warning
}

type vaultTLS struct {
	caCert, caFile, caPath, certFile, keyFile, serverName string
	skipVerify                                            bool
}

type authMethod struct {
	kind, mountPath string

	roleID, roleIDFile, secretIDFile string // of approle
	secretID                         logging.Secret
	role, region, serverID           string // of aws
}

func parseVault(settings object) (*vault, error) {
	v, method := &vault{base: base{settings: settings}}, object(nil)
	err := decode("", settings, object{
		"Address": &v.address, "Token": &v.token, "AuthMethod": &method, "RootPKIPath": &v.rootPath,
		"Namespace": &v.namespace, "RootPKINamespace": &v.rootNamespace,
		"IntermediatePKIPath": &v.intermediatePath, "IntermediatePKINamespace": &v.intermediateNamespace,
		"CACert": &v.tls.caCert, "CAFile": &v.tls.caFile, "CAPath": &v.tls.caPath, "CertFile": &v.tls.certFile, "KeyFile": &v.tls.keyFile,
		"TLSServerName": &v.tls.serverName, "TLSSkipVerify": &v.tls.skipVerify,
	})
	if err == nil && len(method) > 0 {
		err = v.method.parse(method)
	}
	v.address, v.rootNamespace = strings.TrimRight(v.address, "/"), cmp.Or(v.rootNamespace, v.namespace)
	return v, cmp.Or(err, cleanPath("RootPKIPath", &v.rootPath), cleanPath("Namespace", &v.namespace),
		cleanPath("RootPKINamespace", &v.rootNamespace), v.check())
}

func (v *vault) check() error {
	u, err := url.Parse(v.address)
	switch {
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || strings.ContainsAny(v.address, "@?#"):
		return invalid("Address must be a URL without credentials or a query, such as https://vault.example.com:8200")
	case v.rootPath == "":
		return invalid("RootPKIPath is required: the path of a PKI secrets engine, such as pki")
	case (v.token == "") == (v.method.kind == ""):
		return invalid("set either Token or AuthMethod; a change of Vault's settings has to include the credentials again")
	case strings.ContainsFunc(v.token.Reveal(), func(r rune) bool { return r <= ' ' || r > '~' }):
		return invalid("Token must be printable ASCII without spaces")
	case u.Scheme == "http" && v.tls != vaultTLS{}:
		return invalid("Address begins with http://, so the settings for TLS have no effect: use https://, or remove them")
	case v.tls.skipVerify && v.tls.caCert+v.tls.caFile+v.tls.caPath != "":
		return invalid("with TLSSkipVerify, CACert, CAFile and CAPath have no effect: remove it, or them")
	case (v.tls.certFile == "") != (v.tls.keyFile == ""):
		return invalid("CertFile and KeyFile must be set together")
	}
	return nil
}

var pathPattern = regexp.MustCompile(`^(/[\w-][\w.:@+~=-]*)+$`)

// cleanPath trims slashes, and rejects a path that could change the meaning of a URL.
func cleanPath(key string, path *string) error {
	if *path = strings.Trim(*path, "/"); *path != "" && !pathPattern.MatchString("/"+*path) {
		return invalid("%s must be a path in Vault of letters, digits, hyphens and underscores, not %q", key, *path)
	}
	return nil
}

func (m *authMethod) parse(settings object) error {
	var params object
	if err := decode("AuthMethod.", settings, object{"Type": &m.kind, "MountPath": &m.mountPath, "Params": &params}); err != nil {
		return err
	}
	if err := cleanPath("AuthMethod.MountPath", &m.mountPath); err != nil {
		return err
	}
	m.kind = strings.ToLower(m.kind)
	m.mountPath = cmp.Or(strings.TrimPrefix(m.mountPath, "auth/"), m.kind)
	switch m.kind {
	case "approle":
		return m.parseAppRole(params)
	case "aws":
		return m.parseAWS(params)
	}
	return invalid("AuthMethod.Type must be approle or aws, not %q", m.kind)
}

const paramsPrefix = "AuthMethod.Params."

func (m *authMethod) parseAppRole(params object) error {
	var remove bool
	err := decode(paramsPrefix, params, object{
		"role_id": &m.roleID, "role_id_file_path": &m.roleIDFile, "secret_id": &m.secretID, "secret_id_file_path": &m.secretIDFile,
		"remove_secret_id_file_after_reading": &remove,
	})
	switch {
	case err != nil:
		return err
	case (m.roleID == "") == (m.roleIDFile == ""):
		return invalid("set either role_id or role_id_file_path in AuthMethod.Params")
	case m.secretID != "" && m.secretIDFile != "":
		return invalid("set only one of secret_id and secret_id_file_path in AuthMethod.Params")
	case remove:
		return invalid("%sremove_secret_id_file_after_reading must be false: servers read the file at each login", paramsPrefix)
	}
	return nil
}

var regionPattern = regexp.MustCompile(`^(auto|[a-z]+(-[a-z]+)+-\d+)$`)

func (m *authMethod) parseAWS(params object) error {
	var kind string
	err := decode(paramsPrefix, params, object{"type": &kind, "role": &m.role, "region": &m.region, "header_value": &m.serverID})
	m.region = cmp.Or(m.region, globalRegion)
	switch {
	case err != nil:
		return err
	case kind != "" && !strings.EqualFold(kind, "iam"):
		return invalid("%stype must be iam, not %q", paramsPrefix, kind)
	case !regionPattern.MatchString(m.region):
		return invalid("%sregion must be auto or a region such as eu-west-1, not %q", paramsPrefix, m.region)
	}
	return nil
}

package caprovider

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/lictor/lictor/internal/lib/textfile"
)

// secretDirs are the directories from which settings may read credentials.
var secretDirs = []string{"/run/secrets/", "/var/run/secrets/"}

// requireTrustedAddress guards the server's own credentials, its files and its IAM role: whoever may change the CA's settings
// must not choose where these are sent.
func (v *vault) requireTrustedAddress(key string) error {
	switch {
	case !strings.EqualFold(strings.TrimRight(os.Getenv("VAULT_ADDR"), "/"), v.address):
		return invalid("%s uses the server's own credentials, which it sends only to the Vault in its environment: "+
			"start each server with VAULT_ADDR=%s (vault_address in the module control-plane)", key, v.address)
	case v.tls.skipVerify:
		return invalid("%s uses the server's own credentials: replace TLSSkipVerify with CACert or CAFile", key)
	}
	return nil
}

// readSecret returns the decoded text of the file in a setting, "" if that is empty. Links cannot leave its directory of secretDirs.
func (v *vault) readSecret(key, path string, decode func([]byte) ([]byte, error)) (string, error) {
	if path == "" {
		return "", nil
	}
	if err := v.requireTrustedAddress(key); err != nil {
		return "", err
	}
	for _, dir := range secretDirs {
		if name, ok := strings.CutPrefix(filepath.Clean(path), dir); ok {
			text, err := decode(readInRoot(dir, name))
			if err != nil { // its text would describe the file
				return "", invalid("%s: cannot decode %s: save it as UTF-8, and PEM with complete blocks and line breaks", key, path)
			}
			if secret := strings.TrimSpace(string(text)); secret != "" {
				return secret, nil
			}
			return "", invalid("%s: %s is missing, empty, too large or unreadable on the server, or links outside %s", key, path, dir)
		}
	}
	return "", invalid("%s must be a file below %s", key, strings.Join(secretDirs, " or "))
}

func readInRoot(dir, name string) []byte {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil
	}
	defer root.Close()
	return readFile(root.FS(), name)
}

// readFile returns a small regular file, or nil. It has no error, which would describe the server's files to the caller of the API.
func readFile(dir fs.FS, name string) []byte {
	if info, err := fs.Stat(dir, name); err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxFile {
		return nil
	}
	content, _ := fs.ReadFile(dir, name)
	return content
}

const maxFile = 1 << 20

func (v *vault) tlsConfig() (*tls.Config, error) {
	roots, rootsErr := v.tls.roots()
	cert, certErr := v.readSecret("CertFile", v.tls.certFile, textfile.PEM)
	key, keyErr := v.readSecret("KeyFile", v.tls.keyFile, textfile.PEM)
	config := &tls.Config{RootCAs: roots, ServerName: v.tls.serverName, InsecureSkipVerify: v.tls.skipVerify} //nolint:gosec // a setting
	if err := cmp.Or(rootsErr, certErr, keyErr); err != nil || cert == "" {
		return config, err
	}
	pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
	if err != nil {
		return nil, invalid("CertFile and KeyFile must contain a certificate and its key in PEM")
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}

// roots returns the CAs for Vault's address; nil for those of the system. These files may be anywhere: nothing of them is sent or shown.
func (t vaultTLS) roots() (*x509.CertPool, error) {
	if t.caCert+t.caFile+t.caPath == "" {
		return nil, nil
	}
	pool := x509.NewCertPool()
	if t.caCert != "" && !pool.AppendCertsFromPEM([]byte(t.caCert)) {
		return nil, invalid("CACert must be a certificate in PEM; for a file use CAFile")
	}
	text, _ := textfile.PEM(readFile(os.DirFS(filepath.Dir(t.caFile)), filepath.Base(t.caFile))) // its error would describe the file
	if t.caFile != "" && !pool.AppendCertsFromPEM(text) {
		return nil, invalid("CAFile: the server cannot read a certificate in PEM from %s, or one of its blocks is damaged", t.caFile)
	}

	entries, _ := os.ReadDir(t.caPath)
	found := false
	for _, entry := range entries {
		raw := readFile(os.DirFS(t.caPath), entry.Name())
		text, err := textfile.PEM(raw)
		if err != nil && bytes.Contains(raw, []byte("-----BEGIN CERTIFICATE")) { // the directory may have other files
			return nil, invalid("CAPath: the server cannot read a certificate in PEM from the directory %s: a block is damaged", t.caPath)
		}
		found = pool.AppendCertsFromPEM(text) || found
	}
	if t.caPath != "" && !found {
		return nil, invalid("CAPath: the server cannot read a certificate in PEM from the directory %s", t.caPath)
	}
	return pool, nil
}

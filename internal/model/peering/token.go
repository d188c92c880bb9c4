package peering

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"unicode"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/uuid"
)

// Token is the content of a peering token, which is its JSON in base64. The first four fields are those of Consul's
// tokens, which tools read; Lictor tells whether the token was made by a cluster that speaks this protocol.
type Token struct {
	CA                    []string
	ManualServerAddresses []string `json:",omitempty"`
	ServerAddresses       []string
	ServerName            string
	Lictor                int            // Version of the cluster that made the token; 0 is another product's
	PeeringID             string         // the ID of the peering in that cluster
	Secret                logging.Secret // for one dialer
	Datacenter            string
	Partition             string
}

// MaxToken is the maximum length of an encoded token.
const MaxToken = 48 << 10

// tokenShape limits the structure of a token. Clusters of later versions may add fields.
var tokenShape = strict.JSON{Depth: 8}

// Encode returns the text of t.
func (t *Token) Encode() (logging.Secret, error) {
	text, err := json.Marshal(t)
	return logging.Secret(base64.StdEncoding.EncodeToString(text)), err
}

// DecodeToken returns the token in text, which may have been wrapped into lines. It returns errs.Invalid with the reason
// for a text that is no complete token, and for a token of another product. No error has a part of the text.
func DecodeToken(text logging.Secret) (*Token, error) {
	plain := strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) {
			return -1
		}
		return r
	}, strings.Trim(text.Reveal(), " \t\r\n\"'"))
	if plain == "" {
		return nil, errs.New(errs.Invalid, "PeeringToken is empty")
	}
	if len(plain) > MaxToken {
		return nil, errs.Errorf(errs.Invalid, "PeeringToken is no peering token: it is longer than %d characters", MaxToken)
	}
	data, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(plain, "="))
	var illegal base64.CorruptInputError
	if errors.As(err, &illegal) && int(illegal) < len(plain)-4 {
		return nil, errs.Errorf(errs.Invalid, "PeeringToken is no peering token: character %d does not belong to base64", int(illegal)+1)
	}
	if !bytes.HasPrefix(data, []byte("{")) {
		return nil, errs.New(errs.Invalid, "PeeringToken is no peering token, or its beginning is missing: copy all of it")
	}
	var t Token
	if err == nil {
		err = json.Unmarshal(data, &t)
	}
	var end *json.SyntaxError
	switch {
	case err == nil:
		err = tokenShape.Check(data)
	case errors.As(err, &end) && end.Offset >= int64(len(data)), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, &illegal):
		return nil, errs.New(errs.Invalid, "PeeringToken is incomplete: its end is missing, copy all of it")
	}
	if err != nil {
		return nil, errs.New(errs.Invalid, "PeeringToken is no peering token: it is damaged, copy it again")
	}
	return &t, t.check()
}

func (t *Token) check() error {
	if t.Lictor == 0 {
		return errs.New(errs.Invalid, "PeeringToken was made by another product: only two clusters of Lictor can be peered, and a Consul cluster cannot")
	}
	wrong := func(format string, args ...any) error {
		return errs.Errorf(errs.Invalid, "PeeringToken has "+format, args...)
	}
	switch {
	case !uuid.Valid(t.PeeringID):
		return wrong("no valid PeeringID")
	case t.Secret == "":
		return wrong("no Secret")
	case t.TrustDomain() == "":
		return wrong("no valid ServerName")
	case len(t.ServerAddresses)+len(t.ManualServerAddresses) == 0:
		return wrong("no address of a server")
	case len(t.CA) == 0:
		return wrong("no CA")
	}
	for i, text := range t.CA {
		block, _ := pem.Decode([]byte(text))
		if block == nil {
			return wrong("no PEM certificate in CA[%d]", i)
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return wrong("an invalid certificate in CA[%d]: %w", i, err)
		}
	}
	if err := CheckAddresses("ManualServerAddresses", t.ManualServerAddresses); err != nil {
		return wrong("an invalid address: %w", err)
	}
	if err := CheckAddresses("ServerAddresses", t.ServerAddresses); err != nil {
		return wrong("an invalid address: %w", err)
	}
	return nil
}

// Dialer returns what is needed to use t, with a secret for all connections.
func (t *Token) Dialer(secret logging.Secret) *Dialer {
	return &Dialer{
		CA: t.CA, ServerName: t.ServerName, Addresses: t.ServerAddresses, ManualAddresses: t.ManualServerAddresses,
		TokenSecret: t.Secret, Secret: secret,
	}
}

// serverNameMark separates the datacenter and the trust domain in a server name.
const serverNameMark = ".peering."

// ServerName returns the name of a cluster's servers for peers: the SNI, and the name in the certificate.
func ServerName(datacenter, trustDomain string) string {
	return "server." + strings.ToLower(datacenter) + serverNameMark + trustDomain
}

// TrustDomain returns the trust domain of the cluster that made t, which is unique, or "" if ServerName is invalid.
func (t *Token) TrustDomain() string {
	before, domain, _ := strings.Cut(t.ServerName, serverNameMark)
	if !strings.HasPrefix(before, "server.") {
		return ""
	}
	return domain
}

// maxAddresses is the maximum number of addresses in a list.
const maxAddresses = 64

// CheckAddresses returns errs.Invalid for an address without the form "host:port". field is the name of the list.
func CheckAddresses(field string, all []string) error {
	if len(all) > maxAddresses {
		return errs.Errorf(errs.Invalid, "%s has more than %d addresses", field, maxAddresses)
	}
	for i, addr := range all {
		if err := checkAddress(addr); err != nil {
			return errs.Errorf(errs.Invalid, "%s[%d]: %.300q is not host:port: %w", field, i, addr, err)
		}
	}
	return nil
}

func checkAddress(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	var reason *net.AddrError
	if errors.As(err, &reason) {
		return errors.New(reason.Err)
	}
	if err != nil {
		return err
	}
	if host == "" || len(host) > 253 || strings.ContainsAny(host, "/@ \t\r\n") {
		return errors.New("invalid host")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("invalid port %q", port)
	}
	return nil
}

// HashSecret returns the hash of a secret that the cluster of the acceptor stores.
func HashSecret(secret logging.Secret) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// EqualHash reports whether hash, which is not empty, is that of secret, in constant time.
func EqualHash(hash []byte, secret logging.Secret) bool {
	return len(hash) > 0 && subtle.ConstantTimeCompare(hash, HashSecret(secret)) == 1
}

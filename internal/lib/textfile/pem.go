package textfile

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	pemBegin       = "-----BEGIN"
	pemEnd         = "-----END"
	pemBeginBase64 = "LS0tLS1CRUdJT"
)

// ReadPEM returns the text of a PEM file. See PEM.
func ReadPEM(name string) ([]byte, error) {
	// The error of os.ReadFile would print a private key.
	if strings.Contains(name, pemBegin) || strings.HasPrefix(name, pemBeginBase64) {
		return nil, errors.New("expected the path of a file, got PEM text: write it to a file")
	}
	return read(name, PEM)
}

// PEM is Decode for certificates and keys, followed by CheckPEM. It does not validate UTF-8, since the text between the blocks may have
// any encoding. Text without blocks is no error: the caller reports what is missing. No error contains a part of the text.
func PEM(raw []byte) ([]byte, error) {
	if len(raw) > 1 && raw[0] == 0x30 && raw[1] >= 0x80 { // an ASN.1 sequence
		return nil, errors.New("the file is in DER format: convert it to PEM, for example with openssl x509 -inform der -in FILE")
	}
	text, err := convert(raw, unicode.BOMOverride(transform.Nop))
	if err != nil {
		return nil, err
	}
	if err := CheckPEM(text); err != nil {
		return nil, err
	}
	return text, nil
}

// CheckPEM returns an error if encoding/pem would skip a block of text. It does so silently, and with it crypto/tls and crypto/x509,
// so that a CA or an intermediate certificate would be missing.
func CheckPEM(text []byte) error {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte(pemBeginBase64)) {
		return errors.New("the PEM text is encoded in base64: decode it, for example with base64 -d")
	}

	valid := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		valid++
	}
	all := max(bytes.Count(text, []byte(pemBegin)), bytes.Count(text, []byte(pemEnd)))
	switch {
	case valid == all:
		return nil
	case bytes.Contains(text, []byte(pemEnd)) && !bytes.Contains(bytes.TrimSpace(text), []byte("\n")):
		return errors.New(`the PEM text is in one line: restore its line breaks, which neither \n nor a space can replace`)
	}
	return fmt.Errorf("cannot read %d of %d PEM blocks: each must be complete, with its BEGIN and END lines on lines of their own, "+
		"without indentation, quotes or a byte order mark before them", all-valid, all)
}

package ca

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math/big"
	"strings"
)

// Mark is what a leaf says about its origin, so that it can be revoked without a record for each certificate. Only the signing
// server sets it. Leaves of earlier releases have the zero value. See decision 110.
type Mark struct {
	Task       uint64 // TaskKey of the task whose token requested the leaf
	Generation uint64 // of the cluster's latest revocation of a service; 48 bits
}

// A marked serial number has a byte that fixes its length, both fields of the Mark, and random bytes. Others have at most 16 bytes.
const (
	markedSerialSize = 20
	markFieldSize    = 6
)

// TaskKey returns 48 bits that identify a task, 0 for none.
func TaskKey(task string) uint64 {
	if task == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(task))
	return max(1, binary.BigEndian.Uint64(sum[:])>>16)
}

// ServiceKey identifies a service in any case of its name. Envoy's filter computes the same hash.
func ServiceKey(id ServiceID) uint64 {
	sum := fnv.New64a()
	sum.Write([]byte(strings.ToLower(id.URI().String())))
	return sum.Sum64()
}

// addTo writes the mark to the subject, which Envoy's filters can read, and to the serial number, which is all that applications
// send to authorize a connection. It returns the template.
func (m Mark) addTo(template *x509.Certificate) *x509.Certificate {
	if m == (Mark{}) {
		return template
	}
	template.Subject.CommonName = fmt.Sprintf("%012x:%012x", m.Task, m.Generation)
	serial := make([]byte, markedSerialSize)
	_, _ = rand.Read(serial) // never fails
	serial[0] = 0x40 | serial[0]>>2
	for i, field := range []uint64{m.Task, m.Generation} {
		copy(serial[1+i*markFieldSize:], binary.BigEndian.AppendUint64(nil, field)[8-markFieldSize:])
	}
	template.SerialNumber = new(big.Int).SetBytes(serial)
	return template
}

// MarkOf returns the mark in the serial number of a leaf.
func MarkOf(serial *big.Int) Mark {
	b := serial.Bytes()
	if len(b) != markedSerialSize || b[0]>>6 != 1 {
		return Mark{}
	}
	return Mark{Task: binary.BigEndian.Uint64(b[1:]) >> 16, Generation: binary.BigEndian.Uint64(b[1+markFieldSize:]) >> 16}
}

// ParseMark is MarkOf for a serial number in hexadecimal, with or without colons, or in decimal. Other text has no mark.
func ParseMark(serial string) Mark {
	digits, base := strings.TrimPrefix(strings.ReplaceAll(strings.TrimSpace(serial), ":", ""), "0x"), 16
	if digits = strings.TrimLeft(digits, "0"); len(digits) > 3*markedSerialSize {
		return Mark{}
	} else if len(digits) > 2*markedSerialSize {
		base = 10
	}
	n, ok := new(big.Int).SetString(digits, base)
	if !ok {
		return Mark{}
	}
	return MarkOf(n)
}

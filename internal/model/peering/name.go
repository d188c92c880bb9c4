package peering

import (
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
)

// Limits on the metadata of a peering.
const (
	maxMeta      = 64
	maxMetaKey   = 128
	maxMetaValue = 512
)

// CheckName returns errs.Invalid for a name that cannot be part of DNS names. field is the name's field.
func CheckName(field, name string) error {
	if name == "" {
		return errs.Errorf(errs.Invalid, "%s is required", field)
	}
	valid := len(name) <= 63 && name[0] != '-' && name[len(name)-1] != '-'
	for _, c := range name {
		valid = valid && (c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '-')
	}
	if !valid {
		return errs.Errorf(errs.Invalid, "%s %.100q is invalid: use at most 63 lower-case letters, digits and hyphens, without a hyphen at either end", field, name)
	}
	return nil
}

// CheckMeta returns errs.Invalid for too much metadata.
func CheckMeta(meta map[string]string) error {
	if len(meta) > maxMeta {
		return errs.Errorf(errs.Invalid, "Meta has %d keys, the maximum is %d", len(meta), maxMeta)
	}
	for key, value := range meta {
		switch {
		case strings.TrimSpace(key) == "":
			return errs.New(errs.Invalid, "Meta has an empty key")
		case len(key) > maxMetaKey:
			return errs.Errorf(errs.Invalid, "Meta has a key with %d bytes, the maximum is %d", len(key), maxMetaKey)
		case len(value) > maxMetaValue:
			return errs.Errorf(errs.Invalid, "Meta[%q] has %d bytes, the maximum is %d", key, len(value), maxMetaValue)
		}
	}
	return nil
}

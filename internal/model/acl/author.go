package acl

import (
	"cmp"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Author is the token that made a change, as it was at that time.
type Author struct {
	AccessorID string // of the token
	Name       string `json:",omitempty"` // principal, name or description of the token
	tenancy.Scope
}

// maxAuthorName is the maximum length of Author.Name in bytes.
const maxAuthorName = 200

// Author returns c as the author of a change, nil if c has no stored token.
func (c Caller) Author() *Author {
	if c.Token == nil {
		return nil
	}
	name := cmp.Or(c.Token.Principal, c.Token.Name, c.Token.Description)
	return &Author{c.AccessorID, strings.ToValidUTF8(name[:min(len(name), maxAuthorName)], ""), c.Token.Scope}
}

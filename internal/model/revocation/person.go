package revocation

import (
	"time"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Person is a revoked person.
type Person struct {
	Name string    // in lower case
	Time time.Time // of the latest revocation
	By   string    // principal or accessor of the token that requested it
}

// PersonOptions is the body of a request to revoke a person.
type PersonOptions struct {
	Force bool // revoke a name that the servers do not know, or the caller's own
}

// PersonPlan is what the revocation of a person does, and what outlasts it.
type PersonPlan struct {
	Name      string         // in lower case
	Known     bool           // the person has a token or a record
	Self      bool           // the person is the caller
	Revoked   bool           // the person was revoked before this request
	Logins    []PersonsToken `json:",omitempty"` // the tokens that are deleted
	Created   []PersonsToken `json:",omitempty"` // static tokens that the person created, which stay valid
	Read      []PersonsToken `json:",omitempty"` // static tokens whose secret the person read, which stay valid
	Snapshots []time.Time    `json:",omitempty"` // when the person saved their latest snapshots, at most 20
	Warnings  []string       `json:",omitempty"` // what the revocation does not achieve

	// What the person's access has allowed them to obtain. It outlasts the revocation, and the servers do not record it.
	Exposures []Exposure `json:",omitempty"`
	// Where the access behind `Exposures` is from: logins, record or assumed.
	Access AccessSource `json:",omitempty"`
	// Set if the name is probably a list or a decorated address. The revocation then fails, even with `Force`.
	NotSingle string `json:",omitempty"`
}

// Exposure is something that a person may have obtained.
type Exposure struct {
	What   string // such as the certificate of a service
	Remedy string // the command or the runbook that ends it
}

// AccessSource is how the servers know the access of a person.
type AccessSource string

// The sources.
const (
	FromLogins AccessSource = "logins"  // the current logins; earlier ones may have had more access
	FromRecord AccessSource = "record"  // the person has received tokens or snapshots, so they count as an admin
	Assumed    AccessSource = "assumed" // the person has no login, and may have been an admin
)

// PersonsToken is a token whose secret a person has.
type PersonsToken struct {
	AccessorID  string    // of the token
	Description string    // of the token
	Time        time.Time // when the person first received the secret
	tenancy.Scope
}

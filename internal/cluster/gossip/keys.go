package gossip

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/serf/serf"

	"github.com/lictor/lictor/internal/lib/logging"
)

// Keys reports how many members have each gossip key. Keys are in base64.
type Keys struct {
	Nodes   int               // number of queried members
	Count   map[string]int    // members with the key
	Primary map[string]int    // members with the key as primary key
	Notes   map[string]string // by member: the response was truncated because of too many keys
}

// KeyError is returned if a keyring operation failed on some members.
type KeyError struct {
	Text  string            // such as "1/3 nodes reported failure"
	Nodes map[string]string // error messages by member
}

func (e *KeyError) Error() string { return e.Text }

// Lines returns the error, followed by "<member>: <reason>" sorted by name.
func (e *KeyError) Lines(datacenter string) []string {
	lines := []string{datacenter + " (LAN) error: " + e.Text}
	for _, name := range slices.Sorted(maps.Keys(e.Nodes)) {
		lines = append(lines, name+": "+e.Nodes[name])
	}
	return lines
}

// Keys returns the keys of all members. Each response is relayed through 0 to 5 other members, for networks with packet
// loss. With localOnly only the keys of this agent are returned. Errors have the type *KeyError, also from InstallKey,
// UseKey and RemoveKey.
func (g *Gossip) Keys(relay uint8, localOnly bool) (Keys, error) {
	if localOnly {
		return g.localKeys()
	}
	resp, err := g.serf.KeyManager().ListKeysWithOptions(&serf.KeyRequestOptions{RelayFactor: relay})
	if err != nil {
		return Keys{}, keyError(resp, err)
	}
	delete(resp.PrimaryKeys, "")
	return Keys{Nodes: resp.NumNodes, Count: resp.Keys, Primary: resp.PrimaryKeys, Notes: resp.Messages}, nil
}

func (g *Gossip) localKeys() (Keys, error) {
	if !g.Encrypted() {
		return Keys{}, &KeyError{
			Text:  "1/1 nodes reported failure",
			Nodes: map[string]string{g.cfg.NodeName: textNoKeyring},
		}
	}
	found := Keys{Nodes: 1, Count: map[string]int{}, Primary: map[string]int{}}
	for i, raw := range g.lan.Keyring.GetKeys() {
		key := base64.StdEncoding.EncodeToString(raw)
		found.Count[key] = 1
		if i == 0 {
			found.Primary[key] = 1
		}
	}
	return found, nil
}

// InstallKey adds a key to the keyring of all members.
func (g *Gossip) InstallKey(key logging.Secret, relay uint8) error {
	return keyError(g.serf.KeyManager().InstallKeyWithOptions(key.Reveal(), &serf.KeyRequestOptions{RelayFactor: relay}))
}

// UseKey changes the primary key of all members to an installed key.
func (g *Gossip) UseKey(key logging.Secret, relay uint8) error {
	return keyError(g.serf.KeyManager().UseKeyWithOptions(key.Reveal(), &serf.KeyRequestOptions{RelayFactor: relay}))
}

// RemoveKey removes a key from all members. The primary key cannot be removed.
func (g *Gossip) RemoveKey(key logging.Secret, relay uint8) error {
	return keyError(g.serf.KeyManager().RemoveKeyWithOptions(key.Reveal(), &serf.KeyRequestOptions{RelayFactor: relay}))
}

const textNoKeyring = "Keyring is empty (encryption not enabled)"

// nodeTexts maps error messages of the library to Consul's.
var nodeTexts = map[string]string{
	"removing the primary key is not allowed":       "Removing the primary key is not allowed",
	"requested key is not in the keyring":           "Requested key is not in the keyring",
	"No keyring to modify (encryption not enabled)": textNoKeyring,
	"Keyring is empty (encryption not enabled)":     textNoKeyring,
	"key size must be 16, 24 or 32 bytes":           "key size must be 16, 24 or 32 bytes",
}

// keyError returns nil if err is nil. resp may be nil.
func keyError(resp *serf.KeyResponse, err error) error {
	if err == nil {
		return nil
	}
	e := &KeyError{Text: fmt.Sprint(err), Nodes: map[string]string{}}
	if resp == nil {
		return e
	}
	for name, text := range resp.Messages {
		if known, ok := nodeTexts[text]; ok {
			text = known
		}
		e.Nodes[name] = text
	}
	return e
}

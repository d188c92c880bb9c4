// Package peerstream exchanges exported services with other clusters, over one stream for each peering.
package peerstream

import (
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
)

// Message is a message of the stream between two clusters, which both sides send in the same way. Unknown fields are
// ignored. A message without content is a heartbeat.
type Message struct {
	Hello    *Hello          `json:",omitempty"` // the first message of each side
	Imported *Imported       `json:",omitempty"` // the second message of each side
	Remote   *peering.Remote `json:",omitempty"` // replaces what the sender said about itself
	Servers  []string        `json:",omitempty"` // replaces the addresses for the dialer, "host:port"
	Service  *Service        `json:",omitempty"` // replaces an exported service
	Resend   []string        `json:",omitempty"` // asks for whole services, by their keys in Imported
	Deleted  bool            `json:",omitempty"` // the sender has deleted the peering
	RootsAck *RootsAck       `json:",omitempty"` // replaces the last one
}

// Hello opens a stream. Only the dialer sends more than the version.
type Hello struct {
	Version     int
	PeeringID   string         `json:",omitempty"` // the receiver's ID of the peering
	TokenSecret logging.Secret `json:",omitempty"` // see peering.Dialer
	Secret      logging.Secret `json:",omitempty"`
	ServerIDs   []string       `json:",omitempty"` // see Streams.ServerIDs
}

// Imported has the revision of each service that the sender has imported, by "namespace/name" in lower case. The receiver
// sends only services that differ, and removes those that it does not export any more.
type Imported struct {
	Revisions map[string]string
	// Differences is always set: 0.7.0 requires it to send the optional fields of Service, and services without instances. A peer
	// that does not set it gets no Difference, which it would store as the whole service.
	Differences bool `json:",omitempty"`
}

// Service is an exported service with its instances, their nodes, and the checks of both, in the exporter's namespace.
// Without instances and a revision it is not exported any more.
type Service struct {
	Name, Namespace string
	Protocol        string
	Revision        string // a hash of the whole service
	Nodes           []catalog.Node
	Instances       []catalog.Instance
	Checks          []catalog.Check

	Routed      bool                `json:",omitempty"` // see peering.Import
	Unreachable bool                `json:",omitempty"`
	Difference  *peering.Difference `json:",omitempty"`
	Count       int                 `json:",omitempty"` // of all instances, with a Difference
	TooLarge    bool                `json:",omitempty"` // the content is missing, since it exceeds maxService
}

// Stream is one side of a stream. Send and Recv are each called by one goroutine at a time.
type Stream interface {
	Send(*Message) error
	Recv() (*Message, error)
}

package dataplane

import (
	"bytes"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/lictor/lictor/internal/mesh/envoystate"
)

// Numbers of fields in the messages of incremental xDS.
const (
	responseVersionField = 1
	requestTypeField     = 2
	requestNonceField    = 6
)

func appendField(message []byte, field protowire.Number, value string) []byte {
	return protowire.AppendString(protowire.AppendTag(message, field, protowire.BytesType), value)
}

// stateRequestPrefix starts a server's request for the state of Envoy.
var stateRequestPrefix = appendField(nil, responseVersionField, envoystate.TypeURL)

// inspectable is Envoy's xDS stream, with responses to the server's requests for Envoy's state. See envoystate.Header.
type inspectable struct {
	grpc.ServerStream
	admin    EnvoyAdmin
	toServer chan relayed
}

type relayed struct {
	message []byte
	err     error
}

// newInspectable starts to receive from envoy, until that stream ends.
func newInspectable(envoy grpc.ServerStream, admin EnvoyAdmin) *inspectable {
	s := &inspectable{ServerStream: envoy, admin: admin, toServer: make(chan relayed)}
	go func() {
		for next := (relayed{}); next.err == nil; s.relay(next) {
			next.err = envoy.RecvMsg(&next.message)
		}
	}()
	return s
}

func (s *inspectable) relay(next relayed) {
	select {
	case s.toServer <- next:
	case <-s.Context().Done():
	}
}

func (s *inspectable) RecvMsg(m any) error {
	select {
	case next := <-s.toServer:
		*m.(*[]byte) = next.message
		return next.err
	case <-s.Context().Done():
		return s.Context().Err()
	}
}

func (s *inspectable) SendMsg(m any) error {
	if !bytes.HasPrefix(*m.(*[]byte), stateRequestPrefix) {
		return s.ServerStream.SendMsg(m)
	}
	go func() { // ends with the stream at the latest; a server has one request open at a time
		state := envoystate.Read(s.Context(), string(s.admin)).Encode()
		s.relay(relayed{message: appendField(appendField(nil, requestTypeField, envoystate.TypeURL), requestNonceField, string(state))})
	}()
	return nil
}

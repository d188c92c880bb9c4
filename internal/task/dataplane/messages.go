package dataplane

import (
	"errors"
	"maps"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/lictor/lictor/internal/lib/logging"
)

// gRPC methods of the servers.
const (
	loginMethod     = "/hashicorp.consul.acl.ACLService/Login"
	logoutMethod    = "/hashicorp.consul.acl.ACLService/Logout"
	featuresMethod  = "/hashicorp.consul.dataplane.DataplaneService/GetSupportedDataplaneFeatures"
	bootstrapMethod = "/hashicorp.consul.dataplane.DataplaneService/GetEnvoyBootstrapParams"
	watchMethod     = "/hashicorp.consul.serverdiscovery.ServerDiscoveryService/WatchServers"
	queryMethod     = "/hashicorp.consul.dns.DNSService/Query"
	xdsMethod       = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources"
	followMethod    = "/lictor.mesh.ProxyService/Follow"
	reportMethod    = "/lictor.mesh.ProxyService/Report"
)

// Features of a server.
const (
	featureWatchServers = 1
	featureBootstrap    = 3
)

var errMessage = errors.New("the server's answer cannot be read")

// appendText appends a string field, unless the text is empty.
func appendText(b []byte, field protowire.Number, text string) []byte {
	if text == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), text)
}

// fields calls each for every field of a message, with the content of a field of bytes, or else with the number.
func fields(message []byte, each func(field protowire.Number, text []byte, number uint64) error) error {
	for len(message) > 0 {
		field, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return errMessage
		}
		message = message[n:]
		var text []byte
		var number uint64
		switch kind {
		case protowire.BytesType:
			text, n = protowire.ConsumeBytes(message)
		case protowire.VarintType:
			number, n = protowire.ConsumeVarint(message)
		case protowire.Fixed64Type:
			number, n = protowire.ConsumeFixed64(message)
		default:
			n = protowire.ConsumeFieldValue(field, kind, message)
		}
		if n < 0 {
			return errMessage
		}
		message = message[n:]
		if err := each(field, text, number); err != nil {
			return err
		}
	}
	return nil
}

// encodeLogin encodes a login with a bearer token.
func encodeLogin(l Login, bearer logging.Secret) []byte {
	b := appendText(nil, 1, l.AuthMethod)
	b = appendText(b, 2, bearer.Reveal())
	for _, key := range slices.Sorted(maps.Keys(l.Meta)) {
		pair := appendText(appendText(nil, 1, key), 2, l.Meta[key])
		b = protowire.AppendBytes(protowire.AppendTag(b, 3, protowire.BytesType), pair)
	}
	b = appendText(b, 4, l.Namespace)
	b = appendText(b, 5, l.Partition)
	return appendText(b, 6, l.Datacenter)
}

// decodeToken returns the secret of the token from the response to a login.
func decodeToken(answer []byte) (secret logging.Secret, err error) {
	err = fields(answer, func(field protowire.Number, token []byte, _ uint64) error {
		if field != 1 {
			return nil
		}
		return fields(token, func(field protowire.Number, text []byte, _ uint64) error {
			if field == 2 {
				secret = logging.Secret(text)
			}
			return nil
		})
	})
	if err == nil && secret == "" {
		err = errMessage
	}
	return secret, err
}

// decodeFeatures returns the features that a server supports.
func decodeFeatures(answer []byte) (map[uint64]bool, error) {
	has := map[uint64]bool{}
	return has, fields(answer, func(field protowire.Number, feature []byte, _ uint64) error {
		var name, supported uint64
		err := fields(feature, func(field protowire.Number, _ []byte, number uint64) error {
			switch field {
			case 1:
				name = number
			case 2:
				supported = number
			}
			return nil
		})
		has[name] = supported != 0
		return err
	})
}

// decodeServers returns the addresses of all servers.
func decodeServers(answer []byte) (addresses []string, err error) {
	err = fields(answer, func(_ protowire.Number, server []byte, _ uint64) error {
		return fields(server, func(field protowire.Number, text []byte, _ uint64) error {
			if field == 2 {
				addresses = append(addresses, string(text))
			}
			return nil
		})
	})
	return addresses, err
}

// parameters is the proxy's registration, from which Envoy's bootstrap configuration is generated.
type parameters struct {
	service, namespace, partition, datacenter, nodeName string

	config map[string]any
}

func encodeInstance(p Instance) []byte {
	b := appendText(nil, 1, p.NodeID)
	if p.NodeID == "" {
		b = appendText(b, 2, p.NodeName)
	}
	b = appendText(b, 3, p.ID)
	b = appendText(b, 4, p.Partition)
	b = appendText(b, 5, p.Namespace)
	return appendText(b, 6, p.ID)
}

func decodeParameters(answer []byte) (*parameters, error) {
	p := &parameters{}
	var identity string
	err := fields(answer, func(field protowire.Number, text []byte, _ uint64) (err error) {
		switch field {
		case 2:
			p.service = string(text)
		case 3:
			p.namespace = string(text)
		case 4:
			p.partition = string(text)
		case 5:
			p.datacenter = string(text)
		case 6:
			p.config, err = decodeStruct(text, maxDepth)
		case 8:
			p.nodeName = string(text)
		case 10:
			identity = string(text)
		}
		return err
	})
	if identity != "" {
		p.service = identity
	}
	return p, err
}

// decodeStruct decodes a google.protobuf.Struct with at most depth nested levels.
func decodeStruct(message []byte, depth int) (map[string]any, error) {
	out := map[string]any{}
	return out, fields(message, func(_ protowire.Number, pair []byte, _ uint64) error {
		var key string
		var value any
		err := fields(pair, func(field protowire.Number, text []byte, _ uint64) (err error) {
			if field == 1 {
				key = string(text)
				return nil
			}
			value, err = decodeValue(text, depth-1)
			return err
		})
		out[key] = value
		return err
	})
}

// decodeValue decodes a google.protobuf.Value.
func decodeValue(message []byte, depth int) (value any, err error) {
	if depth < 0 {
		return nil, errMessage
	}
	err = fields(message, func(field protowire.Number, text []byte, number uint64) (err error) {
		switch field {
		case 2:
			value = math.Float64frombits(number)
		case 3:
			value = string(text)
		case 4:
			value = number != 0
		case 5:
			value, err = decodeStruct(text, depth)
		case 6:
			list := []any{}
			err = fields(text, func(_ protowire.Number, one []byte, _ uint64) error {
				v, err := decodeValue(one, depth-1)
				list = append(list, v)
				return err
			})
			value = list
		}
		return err
	})
	return value, err
}

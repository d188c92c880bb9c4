package dnsserver

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"

	"github.com/miekg/dns"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/lictor/lictor/internal/lib/limit"
)

// batch is the number of packets per system call.
const batch = 16

// udpServer answers queries over UDP. Responses from the cache or the tables are sent by the reading goroutine, many
// packets per system call; queries that have to wait get a goroutine.
type udpServer struct {
	*handler
	conn       *net.UDPConn
	anyAddress bool // listens at all addresses: responses are sent from the queried address
	slow       sync.WaitGroup
}

func (p *udpServer) serve() error {
	defer p.slow.Wait()
	conn := ipv4.NewPacketConn(p.conn) // also for IPv6; only control messages differ
	if p.anyAddress {
		v4 := conn.SetControlMessage(ipv4.FlagDst, true)
		if v6 := ipv6.NewPacketConn(p.conn).SetControlMessage(ipv6.FlagDst, true); v4 != nil && v6 != nil {
			return errors.Join(v4, v6)
		}
	}
	in, out := make([]ipv4.Message, batch), make([]ipv4.Message, 0, batch)
	for i := range in {
		in[i].Buffers = [][]byte{make([]byte, maxUDP)}
		if p.anyAddress {
			in[i].OOB = make([]byte, 128)
		}
	}
	var room [batch][maxUDP]byte // for responses
	for {
		n, err := conn.ReadBatch(in, 0)
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		out = out[:0]
		for i := range in[:max(n, 0)] {
			m := &in[i]
			if reply := p.answer(m, room[i][:0]); reply != nil {
				out = append(out, ipv4.Message{Buffers: [][]byte{reply}, OOB: replyFrom(m.OOB[:m.NN]), Addr: m.Addr})
			}
		}
		for left := out; len(left) > 0; {
			n, err := conn.WriteBatch(left, 0)
			if err != nil {
				n = max(n, 0) + 1 // skip an unreachable client
			}
			left = left[min(n, len(left)):]
		}
	}
}

// answer returns the immediate response to a packet, nil if there is none. It may use buf.
func (p *udpServer) answer(m *ipv4.Message, buf []byte) []byte {
	data := m.Buffers[0][:m.N]
	if len(data) < headerBytes || data[2]&0x80 != 0 { // too short or a response: two servers could otherwise send each other responses forever
		return nil
	}
	to := m.Addr.(*net.UDPAddr)
	client := Client{Token: p.Token(), Scope: p.config.Load().Home, From: to.AddrPort().Addr().Unmap()}
	source := limit.SourceOfAddr(client.From)
	tooMany := p.rate.Allow(source, "") != nil
	if !tooMany {
		if reply := p.fromCache(client, data, false, buf); reply != nil {
			return reply
		}
	}
	q := new(dns.Msg)
	if q.Unpack(data) != nil {
		return formatError(data)
	}
	if tooMany {
		return pack(truncatedResponse(q))
	}
	if reply := p.resolve(noWait, client, data, q, false); reply != nil {
		return reply
	}
	if !p.pending.Acquire(source, 1) {
		return pack(truncatedResponse(q))
	}
	data, oob := slices.Clone(data), replyFrom(m.OOB[:m.NN])
	p.slow.Go(func() {
		defer p.pending.Release(source, 1)
		if reply := p.resolve(p.lookupCtx, client, data, q, false); reply != nil {
			_, _, _ = p.conn.WriteMsgUDP(reply, oob, to)
		}
	})
	return nil
}

// noWait is a cancelled context, for responses that must not wait for a request.
var noWait = func() context.Context {
	ctx, end := context.WithCancel(context.Background())
	end()
	return ctx
}()

func pack(m *dns.Msg) []byte {
	data, err := m.Pack()
	if err != nil {
		return nil
	}
	return data
}

// replyFrom returns the control message for a response from the address that received the query.
func replyFrom(oob []byte) []byte {
	if len(oob) == 0 {
		return nil
	}
	var v6 ipv6.ControlMessage
	if v6.Parse(oob) == nil && v6.Dst != nil && v6.Dst.To4() == nil {
		return (&ipv6.ControlMessage{Src: v6.Dst}).Marshal()
	}
	var v4 ipv4.ControlMessage
	if v4.Parse(oob) == nil && v4.Dst != nil {
		return (&ipv4.ControlMessage{Src: v4.Dst}).Marshal()
	}
	return nil
}

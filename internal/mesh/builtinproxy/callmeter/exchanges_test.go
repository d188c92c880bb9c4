package callmeter

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
)

// inPieces passes data in pieces of random sizes, and calls between before each but the first.
func inPieces(random *rand.Rand, data []byte, pass func([]byte), between func()) {
	for limit := 1 << random.IntN(15); len(data) > 0; {
		n := 1 + random.IntN(min(len(data), limit))
		piece := bytes.Clone(data[:n])
		pass(piece)
		clear(piece) // the relay reuses its buffer
		if data = data[n:]; len(data) > 0 {
			between()
		}
	}
}

// The messages are written by net/http, so their ends are known.
func TestExchanges_IdleExactlyBetweenRequests(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 0))
	body := func() (io.ReadCloser, int64, []string, http.Header) {
		text := strings.Repeat("0\r\n\r\nGET / HTTP/1.1\r\n\r\nHTTP/1.1 204 x\r\n\r\n", 1+random.IntN(1<<random.IntN(9)))
		switch r := io.NopCloser(strings.NewReader(text)); random.IntN(4) {
		case 0:
			return nil, 0, nil, nil
		case 1:
			return r, int64(len(text)), nil, nil
		case 2:
			return r, -1, []string{"chunked"}, nil
		default:
			return r, -1, []string{"chunked"}, http.Header{"Checksum": {"abc"}}
		}
	}
	var e exchanges
	defer e.stop()
	for n := range 500 {
		var sent, received bytes.Buffer
		request, _ := http.NewRequest([]string{"GET", "HEAD", "POST", "QUERY"}[random.IntN(4)], "http://api/", nil)
		request.Body, request.ContentLength, request.TransferEncoding, request.Trailer = body()
		response := &http.Response{ProtoMajor: 1, ProtoMinor: 1, StatusCode: []int{200, 200, 500, 204, 304}[random.IntN(5)], Request: request}
		if response.StatusCode%100 == 0 {
			response.Body, response.ContentLength, response.TransferEncoding, response.Trailer = body()
		}
		for range random.IntN(3) {
			fmt.Fprintf(&received, "HTTP/1.1 %d Wait\r\n\r\n", []int{100, 103}[random.IntN(2)])
		}
		if err := request.Write(&sent); err != nil {
			t.Fatal(err)
		}
		start := received.Len()
		if err := response.Write(&received); err != nil {
			t.Fatal(err)
		}
		if request.Method == http.MethodHead { // Write ends the missing chunks
			received.Truncate(start + bytes.Index(received.Bytes()[start:], []byte("\r\n\r\n")) + 4)
		}
		busy := func() {
			if e.idle() {
				t.Fatalf("idle within exchange %d:\n%.300q\n%.300q", n, &sent, &received)
			}
		}
		early := sent.Len()
		if random.IntN(4) == 0 { // the response comes before the end of the request
			early = bytes.Index(sent.Bytes(), []byte("\r\n\r\n")) + 4
		}
		inPieces(random, sent.Bytes()[:early], e.clientData, busy)
		busy()
		inPieces(random, received.Bytes(), e.serverData, busy)
		if early < sent.Len() {
			busy()
			inPieces(random, sent.Bytes()[early:], e.clientData, busy)
		}
		if !e.idle() {
			t.Fatalf("not idle after exchange %d:\n%.300q\n%.300q", n, &sent, &received)
		}
	}
}

const (
	plainRequest  = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	plainResponse = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
	chunkedHead   = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
)

// doubtfulExchanges are requests and responses after which a connection stays with its instance.
var doubtfulExchanges = map[string][2]string{
	"pipelining":                 {plainRequest + plainRequest, plainResponse + plainResponse},
	"two responses":              {plainRequest, plainResponse + plainResponse},
	"the server speaks first":    {"", plainResponse},
	"the client closes":          {"GET / HTTP/1.1\r\nConnection: close\r\n\r\n", plainResponse},
	"the server closes":          {plainRequest, "HTTP/1.1 204 x\r\nConnection: close\r\n\r\n"},
	"HTTP/1.0":                   {"GET / HTTP/1.0\r\n\r\n", plainResponse},
	"lines without CR":           {"GET / HTTP/1.1\n\n" + plainRequest, plainResponse},
	"two lengths":                {"PUT / HTTP/1.1\r\nContent-Length: 0\r\nContent-Length: 1\r\n\r\n", plainResponse},
	"an unknown encoding":        {plainRequest, "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n"},
	"an invalid chunk":           {plainRequest, chunkedHead + "x\r\n0\r\n\r\n"},
	"data after the last chunk":  {plainRequest, chunkedHead + "0\r\n\r\nx"},
	"a body in response to HEAD": {"HEAD / HTTP/1.1\r\n\r\n", plainResponse},
	"Negotiate for a proxy":      {"GET / HTTP/1.1\r\nProxy-Authorization: Negotiate abc\r\n\r\n", plainResponse},
	"a long head":                {"GET /" + strings.Repeat("a", maxHead) + " HTTP/1.1\r\n\r\n", plainResponse},
}

func TestExchanges_DoubtIsFinal(t *testing.T) {
	for name, doubtful := range doubtfulExchanges {
		var e exchanges
		for n, exchange := range [][2]string{{plainRequest, plainResponse}, doubtful, {plainRequest, plainResponse}} {
			e.clientData([]byte(exchange[0]))
			e.serverData([]byte(exchange[1]))
			if got, want := e.idle(), n == 0; got != want {
				t.Errorf("%s: idle() = %v after exchange %d, want %v", name, got, n, want)
			}
		}
	}
}

// The result does not depend on how the data is split, and no start of a request or a response looks complete.
func FuzzExchanges(f *testing.F) {
	f.Add([]byte(plainRequest), []byte(chunkedHead+"2;x=y\r\nok\r\n0\r\nA: b\r\n\r\n"), uint64(1))
	f.Add([]byte("PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n"), []byte(plainResponse), uint64(1))
	for _, exchange := range doubtfulExchanges {
		if len(exchange[0]) < maxHead {
			f.Add([]byte(exchange[0]), []byte(exchange[1]), uint64(0))
		}
	}
	f.Fuzz(func(t *testing.T, request, response []byte, seed uint64) {
		var whole, split exchanges
		defer whole.stop()
		defer split.stop()
		whole.clientData(request)
		whole.serverData(response)
		random := rand.New(rand.NewPCG(seed, 0))
		busy := func() {
			if whole.idle() && split.idle() {
				t.Error("idle before the end of the exchange")
			}
		}
		inPieces(random, request, split.clientData, busy)
		inPieces(random, response, split.serverData, busy)
		if whole.idle() {
			checkEnds(t, request, response)
		}
		if whole.idle() != split.idle() {
			t.Errorf("idle() = %v, but %v with the data in pieces", whole.idle(), split.idle())
		}
	})
}

// checkEnds reads an exchange as net/http's server and client do, with all headers, and fails unless both use all the data.
func checkEnds(t *testing.T, request, response []byte) {
	atEnd := func(body io.Reader, rest *bufio.Reader) {
		if _, err := io.Copy(io.Discard, body); err != nil {
			t.Errorf("idle after an invalid body: %v", err)
		} else if _, err := rest.ReadByte(); err == nil {
			t.Error("idle with data after a message")
		}
	}
	sent, received := bufio.NewReader(bytes.NewReader(request)), bufio.NewReader(bytes.NewReader(response))
	r, err := http.ReadRequest(sent)
	if err != nil {
		return // for a header that does not affect the length
	}
	atEnd(r.Body, sent)
	for {
		if answer, err := http.ReadResponse(received, r); err != nil {
			return
		} else if answer.StatusCode >= http.StatusOK {
			atEnd(answer.Body, received)
			return
		}
	}
}

func BenchmarkExchanges(b *testing.B) {
	request := []byte("GET /1k HTTP/1.1\r\nHost: 127.0.0.1:9191\r\n\r\n")
	head := "HTTP/1.1 200 OK\r\nServer: nginx\r\nDate: Sat, 26 Dec 2026 23:00:00 GMT\r\nContent-Type: text/plain\r\n" +
		"Connection: keep-alive\r\nLast-Modified: Sat, 26 Dec 2026 23:00:00 GMT\r\nETag: \"1-400\"\r\nAccept-Ranges: bytes\r\n"
	for name, response := range map[string][]byte{
		"length": []byte(head + "Content-Length: 1024\r\n\r\n" + strings.Repeat("a", 1024)),
		"chunks": []byte(head + "Transfer-Encoding: chunked\r\n\r\n400\r\n" + strings.Repeat("a", 1024) + "\r\n0\r\n\r\n"),
	} {
		b.Run(name, func(b *testing.B) {
			var e exchanges
			for b.ReportAllocs(); b.Loop(); {
				e.clientData(request)
				e.serverData(response)
			}
			if !e.idle() {
				b.Error("the connection is not idle")
			}
		})
	}
}

// Node sends neither a length nor chunks in such responses.
func TestExchanges_ResponseWithoutBodyNeedsNoLength(t *testing.T) {
	for method, status := range map[string]string{"HEAD": "200", "PUT": "204", "GET": "304"} {
		for _, header := range []string{"", "Content-Length: 5\r\n", "Transfer-Encoding: chunked\r\n"} {
			var e exchanges
			e.clientData([]byte(method + " / HTTP/1.1\r\n\r\n"))
			e.serverData([]byte("HTTP/1.1 " + status + " x\r\n" + header + "\r\n"))
			if !e.idle() {
				t.Errorf("not idle after a %s to %s with the header %q", status, method, header)
			}
		}
	}
}

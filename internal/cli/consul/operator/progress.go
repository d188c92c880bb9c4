package operator

import (
	"fmt"
	"io"
	"strconv"
	"time"
)

// progressInterval is the interval of progress messages during a long transfer.
const progressInterval = 5 * time.Second

// progress prints the progress of a transfer.
type progress struct {
	io.Reader
	to          io.Writer
	done        string // verb in the messages: Received, Sent
	count, size int64  // size is 0 if unknown
	next        time.Time
}

// reportProgress returns a reader for r that writes progress messages to the writer to.
func reportProgress(to io.Writer, done string, r io.Reader, size int64) *progress {
	return &progress{Reader: r, to: to, done: done, size: size, next: time.Now().Add(progressInterval)}
}

// Read implements io.Reader.
func (p *progress) Read(b []byte) (int, error) {
	n, err := p.Reader.Read(b)
	p.count += int64(n)
	if now := time.Now(); now.After(p.next) {
		p.next = now.Add(progressInterval)
		of := ""
		if p.size > 0 {
			of = fmt.Sprintf(" of %s", byteSize(p.size))
		}
		fmt.Fprintf(p.to, "%s %s%s\n", p.done, byteSize(p.count), of)
	}
	return n, err
}

// byteSize formats a number of bytes: 344B, 1.7KB, 5KB.
func byteSize(n int64) string {
	size, unit := float64(n), 0
	units := []string{"B", "KB", "MB", "GB", "TB"}
	for size >= 1024 && unit < len(units)-1 {
		size /= 1024
		unit++
	}
	text := strconv.FormatFloat(size, 'f', 1, 64)
	if len(text) > 2 && text[len(text)-2:] == ".0" {
		text = text[:len(text)-2]
	}
	return text + units[unit]
}

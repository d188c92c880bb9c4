package snapshot

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
)

// An archive consists of two gzip members (RFC 1952 section 2.2), which all tools read as a single stream: the tar, and
// an empty member with the digest of the first in its comment. The digest detects changes in unused bits, and a
// different compression of the same content.

// seal returns the second member for a first one with the digest sum.
func seal(sum []byte) []byte {
	const comment = 0x10
	b := []byte{0x1f, 0x8b, 8, comment, 0, 0, 0, 0, 0, 0xff}
	b = fmt.Appendf(b, "sha256 %x\x00", sum)
	b = append(b, 1, 0, 0, 0xff, 0xff)       // an empty last block (RFC 1951 section 3.2.4)
	return append(b, 0, 0, 0, 0, 0, 0, 0, 0) // checksum and length of the empty content
}

// compressor compresses the tar of an archive.
type compressor struct {
	*gzip.Writer
	to  io.Writer
	sum hash.Hash
}

func newCompressor(w io.Writer) *compressor {
	sum := sha256.New()
	return &compressor{gzip.NewWriter(io.MultiWriter(w, sum)), w, sum}
}

// Close completes the archive.
func (c *compressor) Close() error {
	if err := c.Writer.Close(); err != nil {
		return err
	}
	_, err := c.to.Write(seal(c.sum.Sum(nil)))
	return err
}

// decompressor returns the tar of an archive.
type decompressor struct {
	from *digestReader
	z    *gzip.Reader
}

func newDecompressor(r io.Reader) (*decompressor, error) {
	from := &digestReader{r: bufio.NewReaderSize(r, 64<<10), sum: sha256.New()}
	z, err := gzip.NewReader(from)
	if err != nil {
		return nil, decompressError(err)
	}
	z.Multistream(false)
	return &decompressor{from: from, z: z}, nil
}

// Read implements io.Reader. Errors mention the decompression.
func (d *decompressor) Read(p []byte) (int, error) {
	n, err := d.z.Read(p)
	if err != nil && err != io.EOF {
		err = decompressError(err)
	}
	return n, err
}

// end verifies the end of the tar, the seal, and the end of the archive.
func (d *decompressor) end() error {
	n, err := io.CopyN(io.Discard, d, 1)
	if n > 0 {
		return errors.New("failed to read snapshot: unexpected data after the last file")
	}
	if err != io.EOF {
		return err
	}
	want := seal(d.from.digest())
	got := make([]byte, len(want))
	if _, err := io.ReadFull(d.from.r, got); err != nil {
		return decompressError(err)
	}
	if !bytes.Equal(got, want) {
		return errors.New("failed to read snapshot: the archive does not match its checksum")
	}
	if _, err := d.from.r.ReadByte(); err != io.EOF {
		return errors.New("failed to read snapshot: unexpected data after the archive")
	}
	return nil
}

func decompressError(err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if errors.Is(err, gzip.ErrHeader) {
		err = fmt.Errorf("%w: expected a file that consul snapshot save wrote", err)
	}
	return fmt.Errorf("failed to decompress snapshot: %w", err)
}

// digestReader computes the digest of the data read. As an io.ByteReader it prevents gzip from reading beyond the end
// of a member.
type digestReader struct {
	r       *bufio.Reader
	sum     hash.Hash
	pending [4096]byte // not included in sum yet
	n       int
}

// ReadByte implements io.ByteReader.
func (s *digestReader) ReadByte() (byte, error) {
	b, err := s.r.ReadByte()
	if err == nil {
		if s.n == len(s.pending) {
			s.flush()
		}
		s.pending[s.n] = b
		s.n++
	}
	return b, err
}

// Read implements io.Reader.
func (s *digestReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	s.flush()
	s.sum.Write(p[:n])
	return n, err
}

func (s *digestReader) flush() {
	s.sum.Write(s.pending[:s.n])
	s.n = 0
}

func (s *digestReader) digest() []byte {
	s.flush()
	return s.sum.Sum(nil)
}

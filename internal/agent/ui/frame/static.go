package frame

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"mime"
	"net/http"
	"path"
	"strconv"
	"sync"
)

//go:embed static
var static embed.FS

// version is a hash of the static files. It is part of their addresses, so that browsers may cache them forever.
var version = sync.OnceValue(func() string {
	sum := sha256.New()
	files, _ := static.ReadDir("static") // embedded, so it cannot fail
	for _, f := range files {
		data, _ := static.ReadFile("static/" + f.Name())
		sum.Write(data)
	}
	return hex.EncodeToString(sum.Sum(nil)[:6])
})

func serveStatic(w http.ResponseWriter, r *http.Request, name string) {
	data, err := static.ReadFile("static/" + name)
	if err != nil || path.Ext(name) == ".html" {
		http.NotFound(w, r)
		return
	}
	if r.URL.RawQuery == version() {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	w.Header().Set("Content-Type", mime.TypeByExtension(path.Ext(name)))
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	_, _ = w.Write(data) // fails only if the browser has closed the connection
}

package command

import (
	"flag"

	"github.com/lictor/lictor/internal/lib/textfile"
)

// noteEmptyTokenFiles names a likely cause of a failed command. An empty file is no error by itself: as in Consul, the next
// source of a token applies, and the request may need none.
func noteEmptyTokenFiles(env *Env, fs *flag.FlagSet) {
	for _, name := range []string{"token-file", "from-token-file"} {
		f := fs.Lookup(name)
		if f == nil {
			continue
		}
		file := f.Value.String()
		if file == "" && name == "token-file" && env.Getenv != nil {
			file = env.Getenv("CONSUL_HTTP_TOKEN_FILE")
		}
		if !isFile(file) { // a pipe cannot be read again
			continue
		}
		if token, err := textfile.ReadToken(file); err == nil && token == "" {
			_, _ = Fprintf(env.Err, "The token file %s is empty: write the SecretID of an ACL token into it.\n", file)
		}
	}
}

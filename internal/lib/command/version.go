package command

import (
	"context"
	"fmt"
	"io"

	release "github.com/lictor/lictor/internal/lib/version"
)

// versionInfo is the JSON output of the version command.
type versionInfo struct {
	Version, Revision, Prerelease, BuildDate string
	RPC                                      struct{ Default, Min, Max int }
}

// VersionCommand returns the version command. All programs of the project use it.
func VersionCommand() *Command {
	var p Printer
	return &Command{
		Name: "version", Short: "Show the version",
		Flags: p.FormatFlag,
		Run: func(_ context.Context, env *Env, _ []string) error {
			if err := p.Check(); err != nil {
				return err
			}
			info := versionInfo{Version: release.Consul, Revision: "lictor-" + release.Full(), BuildDate: release.BuildDate}
			info.RPC.Default, info.RPC.Min, info.RPC.Max = release.ProtocolDefault, release.ProtocolMin, release.ProtocolMax
			return p.Print(env.Out, info, JSONNarrow, func(w io.Writer) {
				fmt.Fprintf(w, "Consul v%s\nLictor v%s\n", info.Version, release.Lictor)
				if revision := release.Revision(); revision != "" {
					fmt.Fprintf(w, "Revision %s\n", revision)
				}
				fmt.Fprintf(w, "Build Date %s\n", info.BuildDate)
				fmt.Fprintf(w, "Protocol %d spoken by default, understands %d to %d "+
					"(agent will automatically use protocol >%d when speaking to compatible agents)\n\n",
					info.RPC.Default, info.RPC.Min, info.RPC.Max, info.RPC.Default)
			})
		},
	}
}

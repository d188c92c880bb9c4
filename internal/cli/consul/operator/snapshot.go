package operator

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/procgroup"
	"github.com/lictor/lictor/internal/lib/snapshot"
)

// snapshotTimeout is the timeout for saving or restoring a snapshot.
const snapshotTimeout = 15 * time.Minute

func snapshots() *command.Command {
	return &command.Command{
		Name: "snapshot", Short: "Save, restore and inspect snapshots of the servers' state",
		Sub: []*command.Command{snapshotAgent(), snapshotDecode(), snapshotInspect(), snapshotRestore(), snapshotSave()},
	}
}

// oneFile returns the only positional argument.
func oneFile(args []string) (string, error) {
	switch len(args) {
	case 0:
		return "", command.Errorf("Missing FILE argument")
	case 1:
		return args[0], nil
	}
	return "", command.Errorf("Too many arguments (expected 1, got %d)", len(args))
}

func snapshotSave() *command.Command {
	var b apiconn.Base
	var suffix string
	return &command.Command{
		Name: "save", Args: "FILE", Short: "Save the state of the servers to a file",
		Long: "The file contains every token's secret. It is written under a temporary name until it is verified.",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			fs.StringVar(&suffix, "append-filename", "", "comma-separated `fields` to append to the file name: version, dc, node or status")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			file, err := oneFile(args)
			if err != nil {
				return err
			}
			ctx, stop := procgroup.Context(ctx) // an interrupt removes the incomplete file
			defer stop()
			b.Answer = snapshotTimeout
			client, err := b.Open(env)
			if err != nil {
				return err
			}
			if file, err = appendToName(client, file, suffix); err != nil {
				return command.Errorf("Error saving snapshot: %w", err)
			}
			index, err := saveSnapshot(env, client, b.Read(ctx), file)
			if err != nil {
				return command.Errorf("Error saving snapshot: %w", err)
			}
			command.Fprintf(env.Out, "Saved and verified snapshot to index %d\n", index)
			return nil
		},
	}
}

// appendToName inserts the values that suffix selects before the extension of the file name.
func appendToName(client *api.Client, file, suffix string) (string, error) {
	if suffix == "" {
		return file, nil
	}
	self, err := client.Agent().Self()
	if err != nil {
		return "", err
	}
	status := "follower"
	if stats, _ := self["Stats"]["consul"].(map[string]any); stats["leader"] == "true" {
		status = "leader"
	}
	values := map[string]any{
		"version": self["Config"]["Version"], "dc": self["Config"]["Datacenter"], "node": self["Config"]["NodeName"], "status": status,
	}
	extension := filepath.Ext(file)
	name := strings.TrimSuffix(file, extension)
	for part := range strings.SplitSeq(suffix, ",") {
		value, known := values[strings.TrimSpace(part)]
		if !known {
			return "", command.Errorf("-append-filename supports version, dc, node and status, not %q", part)
		}
		name += fmt.Sprintf("-%v", value)
	}
	return name + extension, nil
}

// saveSnapshot writes a snapshot to file. The file is created only after the snapshot is complete and its checksums match. No
// row is decoded, since the servers may run a later release.
func saveSnapshot(env *command.Env, client *api.Client, q *api.QueryOptions, file string) (index uint64, err error) {
	tmp, err := atomicfile.Create(file)
	if err != nil {
		return 0, err
	}
	defer tmp.Close()
	content, _, err := client.Snapshot().Save(q)
	if err != nil {
		return 0, err
	}
	defer content.Close()
	if _, err := io.Copy(tmp, reportProgress(env.Err, "Received", content, 0)); err != nil {
		return 0, err
	}
	if _, err := tmp.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	meta, err := readSnapshot(tmp.File, fsm.VerifyChecksum)
	if err != nil {
		return 0, command.Errorf("the received snapshot failed verification: %w", err)
	}
	return meta.Index, tmp.Commit(0o600, true)
}

func snapshotRestore() *command.Command {
	var b apiconn.Base
	var noPeerings, planOnly bool
	return &command.Command{
		Name: "restore", Args: "FILE", Short: "Restore the servers' state from a snapshot file",
		Long: "All state is replaced, including tokens and policies: afterwards only the tokens in the snapshot are valid. " +
			"Revocations stay in effect. The command lists whom the snapshot admits again. " +
			"A truncated or modified file is rejected, and nothing is restored.",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			fs.BoolVar(&noPeerings, "without-peerings", false,
				"do not restore peerings or their imported services; use this if the original cluster is still running")
			fs.BoolVar(&planOnly, "plan", false, "only list whom the snapshot would admit again")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			name, err := oneFile(args)
			if err != nil {
				return err
			}
			b.Answer = snapshotTimeout
			file, err := os.Open(name)
			if err != nil {
				return command.Errorf("Error opening snapshot file: %w", err)
			}
			defer file.Close()
			info, err := file.Stat()
			if err != nil {
				return command.Errorf("Error opening snapshot file: %w", err)
			}
			archive, size := io.Reader(file), info.Size()
			if noPeerings {
				changed, err := withoutPeerings(file)
				if err != nil {
					return command.Errorf("Error restoring snapshot: %w", err)
				}
				archive, size = changed, int64(changed.Len())
			}
			archive = reportProgress(env.Err, "Sent", archive, size)
			if planOnly {
				return planRestore(ctx, env, &b, archive)
			}
			return restore(ctx, env, &b, archive)
		},
	}
}

// withoutPeerings returns an archive whose peerings are deleted.
func withoutPeerings(archive io.Reader) (*bytes.Buffer, error) {
	var before, after, out bytes.Buffer
	meta, err := snapshot.Read(archive, &before)
	if err != nil {
		return nil, err
	}
	if err := fsm.CopyWithoutPeerings(&after, &before, time.Now().UTC()); err != nil {
		return nil, err
	}
	meta.Size = int64(after.Len())
	return &out, snapshot.Write(&out, meta, &after)
}

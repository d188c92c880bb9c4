package agent

import (
	"context"
	"flag"
	"fmt"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/lib/command"
)

// validate is consul validate: it reads a configuration like the agent and reports errors.
func validate() *command.Command {
	var format config.Sources
	var quiet bool
	return &command.Command{
		Name: "validate", Args: "FILE_OR_DIRECTORY...", Short: "Check configuration files",
		Long: "Files and directories are read in the given order, as an agent reads them, and together must be a complete configuration.",
		Flags: func(fs *flag.FlagSet) {
			format.FormatFlag(fs)
			fs.BoolVar(&quiet, "quiet", false, "print nothing if the configuration is valid")
		},
		Run: func(_ context.Context, env *command.Env, args []string) error {
			if len(args) == 0 {
				return command.Errorf("Must specify at least one config file or directory")
			}
			from := format
			from.Paths = args
			_, warnings, err := config.Load(from)
			if err != nil {
				return command.Errorf("Config validation failed: %w", err)
			}
			if quiet {
				return nil
			}
			for _, w := range warnings {
				command.Fprintf(env.Err, "%s\n", w)
			}
			_, err = fmt.Fprintln(env.Out, "Configuration is valid!")
			return err
		},
	}
}

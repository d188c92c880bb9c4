package command

// NoArguments returns an error if there are positional arguments.
func NoArguments(args []string) error {
	if len(args) > 0 {
		return Errorf("Too many arguments (expected 0, got %d)", len(args))
	}
	return nil
}

// OneArgument returns the positional argument of a command with exactly one argument.
func OneArgument(args []string, what string) (string, error) {
	if len(args) != 1 || args[0] == "" {
		return "", UsageErrorf("Must specify exactly one argument: %s", what)
	}
	return args[0], nil
}

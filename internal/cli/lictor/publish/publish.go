// Package publish is lictor publish, which builds the images from a clone, or takes them from a directory, and pushes them.
package publish

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/containerimage"
	"github.com/lictor/lictor/internal/lib/version"
)

// timeout ends a transfer that hangs, and leaves a slow machine time to compile.
const timeout = 3 * time.Hour

// buildFlags have no meaning for images that are already built.
var buildFlags = []string{"output", "platform", "base-image", "busybox-image", "curl-image", "jq-image", "envoy-image"}

var tagPattern = regexp.MustCompile(`^\w[\w.-]{0,127}$`)

type options struct {
	flags                          *flag.FlagSet
	aws                            awscreds.Options
	registry, prefix, tag, output  string
	platforms                      string
	base, busybox, curl, jq, envoy string
}

// release is the images that are published together.
type release struct {
	images []image
	// tag is derived from the content, or is the version of a downloaded release. It is empty for images of make dist.
	tag string
	// version is that of the images, which in a directory may differ from that of this program.
	version string
	// architectures are empty if the images do not name theirs.
	architectures []string
}

// runsServers reports whether the modules' and templates' servers can run the images.
func (r *release) runsServers() bool {
	return len(r.architectures) == 0 || slices.Contains(r.architectures, "amd64")
}

type image struct {
	name    string
	digest  string
	content remote.Taggable // an index or an image
}

const details = `The images are consul, consul-ecs, consul-ecs-envoy and lictor. Their names go to standard output, and the
progress goes to standard error. Layers that the registry already has are not pushed again.

The tag is VERSION-COMMIT-HASH. The first images of a version also get the tag VERSION. The command does not
move these tags to other images, and the same commit always gives the same digests.

The operating system in the images comes from public images that are pinned by digest. To use a mirror or
your own images, set the options that end in -image.

With DIRECTORY, the command pushes images that are already built, and needs neither a clone nor Go.
DIRECTORY holds consul.oci, consul-ecs.oci, consul-ecs-envoy.oci and lictor.oci. It comes from -output, from
"make dist", or from unpacking lictor-images_VERSION.tar of a release, whose tag is VERSION. Images from
"make dist" get the tag VERSION or -tag.`

// Command returns lictor publish.
func Command() *command.Command {
	var o options
	return &command.Command{
		Name:  "publish",
		Args:  "[DIRECTORY]",
		Short: "Build Lictor's container images and push them to your ECR",
		Long: `Run it in a clone of Lictor, before you deploy or upgrade the servers. It creates missing repositories, and
prints the names of the images. You need Go, but not Docker.`,
		Usual:   []string{"profile", "region", "prefix"},
		Details: details,
		Flags:   o.register,
		Run:     o.run,
	}
}

func (o *options) register(fs *flag.FlagSet) {
	o.flags = fs
	o.aws.Register(fs)
	fs.StringVar(&o.registry, "registry", "",
		"Push to this `registry` in place of your account's ECR, and create no repositories. It uses the credentials of "+
			"docker login, or your AWS credentials for an ECR. Example: -registry ghcr.io/acme")
	fs.StringVar(&o.prefix, "prefix", "", "Begin the name of each repository with this `prefix`")
	fs.StringVar(&o.tag, "tag", "", "Give the images this `tag` and no other")
	fs.StringVar(&o.output, "output", "", "Push nothing, and write the images to this `directory` as OCI layouts")
	fs.StringVar(&o.platforms, "platform", "linux/amd64,linux/arm64",
		"Build for these `platforms`, separated by commas. The servers on ECS need amd64")
	fs.StringVar(&o.base, "base-image", "", "Build on this base `image`. It must have CA certificates, time zones and iptables")
	fs.StringVar(&o.busybox, "busybox-image", "", "Copy BusyBox from this `image`, if the base image lacks its commands")
	fs.StringVar(&o.curl, "curl-image", "", "Copy curl from this `image`, if the base image lacks it")
	fs.StringVar(&o.jq, "jq-image", "", "Copy jq from this `image`, if the base image lacks it")
	fs.StringVar(&o.envoy, "envoy-image", "", "Copy Envoy from this `image`")
}

func (o *options) run(ctx context.Context, env *command.Env, args []string) error {
	if err := o.validate(args); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	progress := &progress{out: env.Err}
	loadAWS := o.aws.Loader(env)
	if o.prefix == strings.TrimRight(o.prefix, "/-_.") && o.prefix != "" {
		progress.warn(fmt.Sprintf("-prefix %[1]s gives names such as %[1]sconsul; for %[1]s/consul pass -prefix %[1]s/", o.prefix))
	}
	if len(args) > 0 {
		built, err := readDirectory(args[0])
		if err != nil {
			return err
		}
		target, err := o.openTarget(ctx, loadAWS, progress)
		if err != nil {
			return err
		}
		if target.ecr != nil {
			if err := target.warnOfOtherRepositories(ctx); err != nil {
				return err
			}
		}
		return target.publish(ctx, built, o.tag, env.Out)
	}

	builder, err := o.newBuilder(ctx, loadAWS, progress)
	if err != nil {
		return err
	}
	if o.output != "" {
		return buildDirectory(ctx, builder, o.output, env.Out)
	}
	target, err := o.openTarget(ctx, loadAWS, progress) // first, so that missing credentials do not fail after some minutes
	if err != nil {
		return err
	}
	if err := target.check(ctx); err != nil {
		return err
	}
	built, err := builder.build(ctx)
	if err != nil {
		return err
	}
	return target.publish(ctx, built, o.tag, env.Out)
}

func (o *options) validate(args []string) error {
	if len(args) > 0 {
		if _, err := command.OneArgument(args, "directory"); err != nil {
			return err
		}
		if i := slices.IndexFunc(buildFlags, func(name string) bool { return command.IsSet(o.flags, name) }); i >= 0 {
			return fmt.Errorf("-%s is for building images, and those in %s are already built", buildFlags[i], args[0])
		}
	}
	if o.output != "" && command.IsSet(o.flags, "region", "registry", "prefix", "tag") {
		return errors.New("-output pushes nothing: pass -region, -registry, -prefix and -tag later, to lictor publish DIRECTORY")
	}
	if o.registry != "" && o.aws.Region != "" {
		return errors.New("-region is for your account's ECR, and cannot be combined with -registry")
	}
	if command.IsSet(o.flags, "tag") && !tagPattern.MatchString(o.tag) {
		return fmt.Errorf("-tag %q must be up to 128 letters, digits and characters of _.-, such as %s", o.tag, version.Lictor)
	}
	for _, name := range []string{"registry", "output"} {
		if command.IsSet(o.flags, name) && o.flags.Lookup(name).Value.String() == "" { // an unset variable must not mean ECR
			return fmt.Errorf("-%s is empty", name)
		}
	}
	if _, err := containerimage.ParseReference("registry.invalid/" + o.prefix + "consul"); err != nil || strings.ContainsAny(o.prefix, ":@") {
		return fmt.Errorf("-prefix %q is not the start of a repository name in lower case, such as mesh/", o.prefix)
	}
	return nil
}

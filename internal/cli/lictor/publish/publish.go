// Package publish is lictor publish, which copies the images of a release to ECR.
package publish

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/registry"
	"github.com/lictor/lictor/internal/lib/version"
)

const envoyImage = "consul-ecs-envoy"

var images = []string{"consul", "consul-ecs", "lictor", envoyImage}

// Command returns lictor publish.
func Command() *command.Command {
	var region, prefix, tag string
	return &command.Command{
		Name:  "publish",
		Args:  "DIRECTORY",
		Short: "Copy the images of a release to ECR",
		Long: `DIRECTORY contains consul.oci, consul-ecs.oci, consul-ecs-envoy.oci and lictor.oci, which "make dist" writes to
dist/. Missing repositories are created, and layers already in ECR are skipped. No container engine is needed.`,
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&region, "region", "", "AWS `region` (env: AWS_REGION)")
			fs.StringVar(&prefix, "prefix", "", "`prefix` of the repository names, such as mesh/")
			fs.StringVar(&tag, "tag", version.Lictor, "`tag` of the images")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			dir, err := command.OneArgument(args, "directory")
			if err != nil {
				return err
			}
			layouts := map[string]*registry.Layout{}
			for _, name := range images {
				layouts[name], err = registry.OpenLayout(filepath.Join(dir, name+".oci"))
				if name == envoyImage && errors.Is(err, os.ErrNotExist) { // as in older releases
					fmt.Fprintf(env.Err, "Warning: %s has no %s.oci, which tasks with proxy = \"envoy\" need.\n", dir, name)
				} else if err != nil {
					return fmt.Errorf("%w; build the images with \"make dist\"", err)
				}
			}
			ecr, target, err := registry.LoginECR(ctx, region)
			if err != nil {
				return fmt.Errorf("cannot log in to ECR: %w", err)
			}
			for _, name := range images {
				layout := layouts[name]
				if layout == nil {
					continue
				}
				name = prefix + name
				if err := ensureRepository(ctx, ecr, name); err != nil {
					return fmt.Errorf("cannot find or create the repository %s: %w", name, err)
				}
				if err := target.Push(ctx, layout, name, tag); err != nil {
					return fmt.Errorf("cannot push %s: %w", name, err)
				}
				fmt.Fprintf(env.Out, "%s/%s:%s\n", target.Host(), name, tag)
			}
			return nil
		},
	}
}

// ensureRepository looks first, so that a role that may only push can publish to repositories that exist.
func ensureRepository(ctx context.Context, ecr *awsapi.Service, name string) error {
	err := ecr.JSON(ctx, awsapi.ECR+"DescribeRepositories", map[string]any{"repositoryNames": []string{name}}, new(struct{}))
	if failure, ok := errors.AsType[smithy.APIError](err); !ok || failure.ErrorCode() != "RepositoryNotFoundException" {
		return err
	}
	return ecr.JSON(ctx, awsapi.ECR+"CreateRepository", map[string]any{"repositoryName": name}, new(struct{}))
}

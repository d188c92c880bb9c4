package autojoin

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"slices"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
)

// findAWS returns the addresses of EC2 instances or ECS tasks with a tag.
func findAWS(ctx context.Context, settings map[string]string) ([]string, error) {
	region := settings["region"]
	if region == "" {
		var err error
		if region, err = ownRegion(ctx); err != nil {
			return nil, fmt.Errorf("region: not given, and not found out: %w", err)
		}
	}
	with := []func(*awsconfig.LoadOptions) error{awsconfig.WithRegion(region)}
	if id := settings["access_key_id"]; id != "" {
		with = append(with, awsconfig.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(id, settings["secret_access_key"], settings["session_token"])))
	}
	cfg, err := awsconfig.LoadDefaultConfig(ctx, with...)
	if err != nil {
		return nil, err
	}
	if settings["service"] == "ecs" {
		ecs, err := awsapi.New(ctx, cfg, "ecs", cmp.Or(settings["endpoint"], os.Getenv("AWS_ENDPOINT_URL_ECS")))
		if err != nil {
			return nil, err
		}
		return tasks(ctx, ecs, settings)
	}
	ec2, err := awsapi.New(ctx, cfg, "ec2", cmp.Or(settings["endpoint"], os.Getenv("AWS_ENDPOINT_URL_EC2")))
	if err != nil {
		return nil, err
	}
	return instances(ctx, ec2, settings)
}

// ownRegion returns the region of the current ECS task or EC2 instance.
func ownRegion(ctx context.Context) (string, error) {
	if os.Getenv(taskmeta.EnvironmentVariable) == "" {
		own, err := imds.New(imds.Options{}).GetRegion(ctx, &imds.GetRegionInput{})
		if err != nil {
			return "", err
		}
		return own.Region, nil
	}
	meta, err := taskmeta.FromEnv(os.Getenv)
	if err != nil {
		return "", err
	}
	task, err := meta.Task(ctx)
	if err != nil {
		return "", err
	}
	return task.Region()
}

// instances returns one IPv4 address, or all IPv6 addresses, of each running EC2 instance.
func instances(ctx context.Context, ec2 *awsapi.Service, settings map[string]string) (addrs []string, err error) {
	form := url.Values{
		"Filter.1.Name": {"tag:" + settings["tag_key"]}, "Filter.1.Value.1": {settings["tag_value"]},
		"Filter.2.Name": {"instance-state-name"}, "Filter.2.Value.1": {"running"},
	}
	for {
		var page struct {
			Instances []struct {
				Private string   `xml:"privateIpAddress"`
				Public  string   `xml:"ipAddress"`
				V6      []string `xml:"networkInterfaceSet>item>ipv6AddressesSet>item>ipv6Address"`
			} `xml:"reservationSet>item>instancesSet>item"`
			Next string `xml:"nextToken"`
		}
		if err := ec2.EC2(ctx, "DescribeInstances", form, &page); err != nil {
			return nil, err
		}
		for _, i := range page.Instances {
			switch settings["addr_type"] {
			case "public_v6":
				addrs = append(addrs, i.V6...)
			case "public_v4":
				addrs = append(addrs, i.Public)
			default:
				addrs = append(addrs, i.Private)
			}
		}
		if page.Next == "" {
			return slices.DeleteFunc(addrs, func(addr string) bool { return addr == "" }), nil
		}
		form.Set("NextToken", page.Next)
	}
}

// maxDescribed is the maximum number of tasks in a request of DescribeTasks.
const maxDescribed = 100

// tasks returns the private addresses of running ECS tasks with the tag.
func tasks(ctx context.Context, ecs *awsapi.Service, settings map[string]string) (addrs []string, err error) {
	clusters := []string{settings["ecs_cluster"]}
	if clusters[0] == "" {
		if clusters, err = list(ctx, ecs, "ListClusters", map[string]any{}); err != nil {
			return nil, err
		}
	}
	for _, cluster := range clusters {
		which := map[string]any{"cluster": cluster, "desiredStatus": taskmeta.Running}
		if family := settings["ecs_family"]; family != "" {
			which["family"] = family
		}
		arns, err := list(ctx, ecs, "ListTasks", which)
		if err != nil {
			return nil, err
		}
		for some := range slices.Chunk(arns, maxDescribed) {
			var described struct{ Tasks []task }
			input := map[string]any{"cluster": cluster, "tasks": some, "include": []string{"TAGS"}}
			if err := ecs.JSON(ctx, awsapi.ECS+"DescribeTasks", input, &described); err != nil {
				return nil, err
			}
			for _, t := range described.Tasks {
				if t.DesiredStatus == taskmeta.Running && slices.Contains(t.Tags, tag{settings["tag_key"], settings["tag_value"]}) {
					addrs = append(addrs, t.addresses()...)
				}
			}
		}
	}
	return addrs, nil
}

// list returns the ARNs on all pages of a list action.
func list(ctx context.Context, ecs *awsapi.Service, action string, input map[string]any) (arns []string, err error) {
	for {
		var page struct {
			ClusterARNs, TaskARNs []string
			NextToken             string
		}
		if err := ecs.JSON(ctx, awsapi.ECS+action, input, &page); err != nil {
			return nil, err
		}
		arns = append(append(arns, page.ClusterARNs...), page.TaskARNs...)
		if page.NextToken == "" {
			return arns, nil
		}
		input["nextToken"] = page.NextToken
	}
}

type tag struct{ Key, Value string }

type task struct {
	DesiredStatus string
	Tags          []tag
	Attachments   []struct {
		Details []struct{ Name, Value string }
	}
}

func (t *task) addresses() []string {
	for _, a := range t.Attachments {
		for _, d := range a.Details {
			if d.Name == "privateIPv4Address" {
				return []string{d.Value}
			}
		}
	}
	return nil
}

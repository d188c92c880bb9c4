package autojoin

import (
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
			return nil, fmt.Errorf("region is not set and could not be detected: %w", err)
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
		ecs, err := awsapi.NewECS(ctx, cfg, settings["endpoint"])
		if err != nil {
			return nil, err
		}
		return tasks(ctx, ecs, settings)
	}
	ec2, err := awsapi.New(ctx, cfg, "ec2", settings["endpoint"])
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

// tasks returns the private addresses of running ECS tasks with the tag.
func tasks(ctx context.Context, ecs awsapi.ECSClient, settings map[string]string) (addrs []string, err error) {
	clusters := []string{settings["ecs_cluster"]}
	if clusters[0] == "" {
		if clusters, err = ecs.ListClusters(ctx); err != nil {
			return nil, err
		}
	}
	tag := awsapi.Tag{Key: settings["tag_key"], Value: settings["tag_value"]}
	for _, cluster := range clusters {
		found, err := ecs.Tasks(ctx, awsapi.TaskFilter{Cluster: cluster, DesiredStatus: taskmeta.Running, Family: settings["ecs_family"]})
		if err != nil {
			return nil, err
		}
		for _, t := range found {
			if addr := t.Attachment("privateIPv4Address"); addr != "" && t.DesiredStatus == taskmeta.Running && slices.Contains(t.Tags, tag) {
				addrs = append(addrs, addr)
			}
		}
	}
	return addrs, nil
}

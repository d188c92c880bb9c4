// Package registry is a client of the OCI distribution protocol. It pushes images, and reads their configuration.
package registry

import (
	"context"
	"errors"
	"regexp"
	"strings"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
)

// descriptor, manifest and platform have the fields of the OCI image specification that this package needs.
type descriptor struct {
	MediaType, Digest string
	Platform          platform
}

type manifest struct {
	Manifests, Layers []descriptor
	Config            *descriptor
}

type platform struct{ OS, Architecture string }

var digestPattern = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// Client sends requests to one registry.
type Client struct {
	url           string
	authorization logging.Secret // value of the header; empty for none
}

// Host returns the registry's part of an image name.
func (c *Client) Host() string {
	_, host, _ := strings.Cut(c.url, "://")
	return host
}

// LoginECR returns the ECR API and the registry of the caller's AWS account. An empty region is that of the AWS configuration.
func LoginECR(ctx context.Context, region string) (*awsapi.Service, *Client, error) {
	config, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithRegion(region))
	if err != nil {
		return nil, nil, err
	}
	if config.Region == "" {
		return nil, nil, errors.New("no region: set AWS_REGION or -region")
	}
	ecr, err := awsapi.New(ctx, config, "ecr", "")
	if err != nil {
		return nil, nil, err
	}
	var out struct {
		AuthorizationData []struct{ AuthorizationToken, ProxyEndpoint string }
	}
	if err := ecr.JSON(ctx, awsapi.ECR+"GetAuthorizationToken", struct{}{}, &out); err != nil {
		return nil, nil, err
	}
	if len(out.AuthorizationData) == 0 {
		return nil, nil, errors.New("the ECR response contains no authorization token")
	}
	data := out.AuthorizationData[0]
	return ecr, &Client{url: data.ProxyEndpoint, authorization: logging.Secret("Basic " + data.AuthorizationToken)}, nil
}

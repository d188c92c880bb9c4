package leave

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
)

// application returns the fields of a container with the ports http and admin, and with variables of the form NAME=VALUE.
func application(variables ...string) object {
	environment := []object{}
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		environment = append(environment, object{"name": name, "value": value})
	}
	ports := []object{{"name": "http", "containerPort": 8080}, {"name": "admin", "containerPort": 8090}}
	return object{"environment": environment, "portMappings": ports}
}

// alias returns the settings of a service whose port http has a name in Service Connect, at port 9090.
func alias(host string) object { return aliasIn("shop", "http", host) }

func aliasIn(namespace, portName, host string) object {
	served := object{"portName": portName, "clientAliases": []object{{"dnsName": host, "port": 9090}}}
	return object{"serviceConnectConfiguration": object{"enabled": true, "namespace": namespace, "services": []object{served}}}
}

func entry(host string, port int, service string) object {
	return object{"Name": host, "Port": port, "Service": service}
}

func (s *site) writeNames(names ...object) {
	s.write("names", object{"Kind": "proxy-defaults", "Name": "global", "Names": names})
}

func (s *site) call(action string, input object, output any) {
	s.t.Helper()
	input["cluster"] = "prod"
	s.must(s.account.callECS(s.t.Context(), action, input, output))
}

// read returns the present state of a service.
func (s *site) read(name string) *service {
	read := &service{cluster: "prod", name: name}
	s.must(s.account.refresh(s.t.Context(), []*service{read}))
	return read
}

// expectDeployed fails unless the primary deployment of a service, or its definition, has some texts.
func (s *site) expectDeployed(name string, want ...string) {
	s.t.Helper()
	read := s.read(name)
	primary := read.ecs.Primary()
	deployed, err := json.Marshal([]any{primary, primary.ServiceConnectConfiguration.Document, json.RawMessage(read.current.text)})
	s.must(err)
	for _, text := range want {
		if !strings.Contains(string(deployed), text) {
			s.t.Errorf("%s deploys %s, want %s in it", name, deployed, text)
		}
	}
}

// intercept lets a function change the command's responses from AWS, also for APIs that the local AWS lacks. It returns nil for no change.
func (s *site) intercept(change func(action string, response object) object) {
	target, err := url.Parse(s.aws.URL())
	s.must(err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy.ModifyResponse = func(r *http.Response) error {
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		var response object
		_ = json.Unmarshal(text, &response) // the responses of the load balancers are XML
		_, action, _ := strings.Cut(r.Request.Header.Get("X-Amz-Target"), ".")
		if changed := change(action, response); changed != nil {
			r.StatusCode = http.StatusOK
			r.Header.Del("Content-Length")
			text, err = json.Marshal(changed)
		}
		r.Body = io.NopCloser(bytes.NewReader(text))
		return err
	}
	server := httptest.NewServer(proxy)
	s.t.Cleanup(server.Close)
	s.t.Setenv("AWS_ENDPOINT_URL", server.URL)
	s.t.Setenv("AWS_ENDPOINT_URL_ECS", server.URL)
}

// respond sets the responses of some actions, and changes the description of one service.
func (s *site) respond(responses map[string]object, name string, change func(described object)) {
	s.intercept(func(action string, response object) object {
		if action != "DescribeServices" {
			return responses[action]
		}
		for _, described := range objects(response, "services") {
			if described["serviceName"] == name {
				change(described)
			}
		}
		return response
	})
}

package catalogapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/jsonappend"
	"github.com/lictor/lictor/internal/model/catalog"
)

type (
	nodeList     []*catalog.Node
	checkList    []*catalog.Check
	healthList   []catalog.ServiceHealth
	sharedHealth struct{ *HealthAnswer }
	serviceList  struct{ *NodeServices } // of a node; nil is no node
	serviceMap   struct{ *NodeServices }
)

func (list nodeList) AppendJSON(b []byte, part httpserver.FlushFunc) ([]byte, error) {
	return httpserver.AppendList(b, list, part, func(b []byte, n *catalog.Node) ([]byte, error) { return catalog.AppendNode(b, n), nil })
}

func (list checkList) AppendJSON(b []byte, part httpserver.FlushFunc) ([]byte, error) {
	return httpserver.AppendList(b, list, part, catalog.AppendCheck)
}

func (list healthList) AppendJSON(b []byte, part httpserver.FlushFunc) ([]byte, error) {
	return httpserver.AppendList(b, list, part, func(b []byte, e catalog.ServiceHealth) ([]byte, error) {
		b = append(b, `{"Node":`...)
		b = catalog.AppendNode(b, e.Node)
		b = append(b, `,"Service":`...)
		b, err := catalog.AppendService(b, e.Service)
		if err != nil {
			return nil, err
		}
		b = append(b, `,"Checks":`...)
		b, err = checkList(e.Checks).AppendJSON(b, httpserver.NoFlush)
		return append(b, '}'), err
	})
}

func (s sharedHealth) Body() ([]byte, error) {
	return s.JSON.Do(func() ([]byte, error) {
		return httpserver.EncodeJSON(healthList(s.Rows))
	})
}

func (s sharedHealth) Gzipped() ([]byte, error) {
	return s.Gzip.Do(func() ([]byte, error) {
		body, err := s.Body()
		if err != nil {
			return nil, err
		}
		return httpserver.Gzip(body), nil
	})
}

func (list serviceList) AppendJSON(b []byte, part httpserver.FlushFunc) ([]byte, error) {
	if list.NodeServices == nil {
		return append(b, `{"Node":null,"Services":null}`...), nil
	}
	b = append(b, `{"Node":`...)
	b = catalog.AppendNode(b, list.Node)
	b = append(b, `,"Services":`...)
	b, err := httpserver.AppendList(b, list.Services, part, catalog.AppendService)
	return append(b, '}'), err
}

func (m serviceMap) AppendJSON(b []byte, part httpserver.FlushFunc) ([]byte, error) {
	if m.NodeServices == nil {
		return append(b, "null"...), nil
	}
	b = append(b, `{"Node":`...)
	b = catalog.AppendNode(b, m.Node)
	b = append(b, `,"Services":{`...)
	for i, s := range m.Services {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(jsonappend.String(b, s.ID), ':')
		var err error
		if b, err = catalog.AppendService(b, s); err != nil {
			return nil, err
		}
		b = part(b)
	}
	return append(b, "}}"...), nil
}

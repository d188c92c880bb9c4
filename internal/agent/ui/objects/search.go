package objects

import (
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/revocation"
)

// searchPage is the data of search.html.
type searchPage struct {
	Text    string
	Groups  []searchGroup // with results
	Skipped []string      // titles of the groups that could not be read
}

// searchGroup is the results of one kind.
type searchGroup struct {
	Title   string
	Results []searchResult
	More    bool
}

type searchResult struct{ Name, Note, Link string }

// maxResults is the maximum number of results of one kind.
const maxResults = 20

// searcher returns results of one kind: all objects, or those that the API has found for the text.
type searcher struct {
	title    string
	read     func(r *frame.Request, text string) ([]searchResult, error)
	filtered bool
}

func searchers() []searcher {
	all := []searcher{
		{"Services", searchServices, true}, {"Instances", searchInstances, true}, intentions.searcher(),
		{"Nodes", searchNodes, false}, {"Peers", searchPeers, false}, {"Keys", searchKeys, true},
		{"Revocations", searchRevocations, false}, {"Findings", searchFindings, true},
	}
	for _, k := range formKinds() {
		all = append(all, k.searcher())
	}
	return all
}

func showSearch(r *frame.Request) (any, error) {
	defer r.NoUpdates()
	p := searchPage{Text: strings.TrimSpace(r.Get("find"))}
	if p.Text == "" {
		return p, nil
	}
	for _, s := range searchers() {
		results, err := s.read(r, p.Text)
		if reason.TokenUnknown(err) {
			return nil, err
		} else if err != nil {
			p.Skipped = append(p.Skipped, strings.ToLower(s.title))
		}
		results = slices.DeleteFunc(results, func(found searchResult) bool {
			return !s.filtered && !hasText(found.Name+" "+found.Note, p.Text)
		})
		slices.SortStableFunc(results, func(a, b searchResult) int {
			return rankOf(strings.EqualFold(a.Name, p.Text)) - rankOf(strings.EqualFold(b.Name, p.Text))
		})
		if len(results) > 0 {
			p.Groups = append(p.Groups, searchGroup{s.title, results[:min(len(results), maxResults)], len(results) > maxResults})
		}
	}
	return p, nil
}

func searchServices(r *frame.Request, text string) (found []searchResult, err error) {
	all, err := servicesNamed(r, text)
	for _, s := range all {
		found = append(found, searchResult{r.ShortName(s.Service()), strings.Join(s.Tags, " "), r.ServiceLink("service", s.Service())})
	}
	return found, err
}

func searchInstances(r *frame.Request, text string) (found []searchResult, err error) {
	all, err := findInstances(r, text)
	for _, i := range all {
		link := r.Link("instance", "service", i.Service, "node", i.Node, "id", i.ID, "ns", i.Namespace)
		found = append(found, searchResult{i.ID, net.JoinHostPort(i.Address, strconv.Itoa(i.Port)), link})
	}
	return found, err
}

func searchNodes(r *frame.Request, _ string) (found []searchResult, err error) {
	all, _, err := r.Client.Catalog().Nodes(nil)
	for _, n := range all {
		found = append(found, searchResult{n.Node, n.Address, r.Link("node", "name", n.Node)})
	}
	return found, err
}

func searchPeers(r *frame.Request, _ string) (found []searchResult, err error) {
	var all []*api.Peering
	_, err = r.Client.Raw().Query("/v1/peerings", &all, frame.NeedsLeader(r.Once()))
	for _, p := range all {
		found = append(found, searchResult{Name: p.Name, Link: r.Link("peering", "name", p.Name)})
	}
	return found, err
}

func searchRevocations(r *frame.Request, _ string) (found []searchResult, err error) {
	var list revocation.List
	_, err = r.Client.Raw().Query(revocation.Path, &list, frame.NeedsLeader(r.Once()))
	for _, record := range list.Records {
		found = append(found, searchResult{Name: record.Subject(), Link: r.Link("revocations")})
	}
	return found, err
}

func searchKeys(r *frame.Request, _ string) ([]searchResult, error) {
	keys, err := paginateQuery(r, "/v1/kv/", url.Values{"keys": {""}}, func(key string) (searchResult, string) {
		return searchResult{Name: key, Link: r.Link("key", "name", key)}, key
	})
	if err != nil {
		return nil, err
	}
	return keys.Rows, nil
}

// searcher searches the list of a kind.
func (k *kind) searcher() searcher {
	return searcher{title: title(k.plural), filtered: true, read: func(r *frame.Request, _ string) (found []searchResult, err error) {
		rows, err := k.rows(r)
		if err != nil {
			return nil, err
		}
		for _, row := range rows.Rows {
			found = append(found, searchResult{row.Cells[0], row.Cells[1], r.Link(address(k.singular), "id", row.ID)})
		}
		return found, nil
	}}
}

// maxCompletions is the maximum number of service names that input fields offer.
const maxCompletions = 2000

// showServiceNames returns the names of services as forms accept them on this page.
func showServiceNames(r *frame.Request) (any, error) {
	all, _, err := ReadServices(r, "*", r.Once())
	var names []string
	for _, s := range all[:min(len(all), maxCompletions)] {
		if name := s.Name; s.Namespace == r.Namespace() {
			names = append(names, name)
		} else {
			names = append(names, s.Namespace+"/"+name)
		}
	}
	return names, err
}

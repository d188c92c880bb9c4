package awslocal

// listNamespaces returns those of Cloud Map, of which the local AWS has none: its Service Connect accepts any namespace.
func (s *Server) listNamespaces(who caller, _ struct{}) (any, *apiError) {
	if err := who.require("servicediscovery:ListNamespaces", "*"); err != nil {
		return nil, err
	}
	return struct{ Namespaces []struct{} }{[]struct{}{}}, nil
}

package attentionapi

// Export returns the response of GET /internal/attention.
func (h *History) Export() any { return h.export() }

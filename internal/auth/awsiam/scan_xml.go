package awsiam

import "bytes"

// scanXML calls element at the end of each element of an XML document. path has the names of the element and its
// ancestors, separated by ">". text is the content, nil if the element has children. Both are valid only during the call.
//
// scanXML supports only the form in which AWS writes its responses, at a fraction of the cost of encoding/xml. It returns
// false for every other document, such as an invalid one or one with entities, comments or non-ASCII characters. The
// results of the calls have no meaning then.
func scanXML(doc []byte, element func(path, text []byte)) bool {
	path, text := make([]byte, 0, 128), []byte(nil)
	for {
		end := bytes.IndexByte(doc, '>')
		if end < 2 || doc[0] != '<' {
			return false
		}
		name, ends := bytes.CutPrefix(doc[1:end], []byte("/"))
		doc = doc[end+1:]
		if !ends {
			if name, ends = bytes.CutSuffix(name, []byte("/")); len(path) > 0 {
				path = append(path, '>')
			} else {
				name = cutNamespace(name)
			}
			if !isPlainName(name) {
				return false
			}
			path, text = append(path, name...), doc[:0]
		}
		if ends {
			parent := bytes.LastIndexByte(path, '>')
			if !bytes.Equal(path[parent+1:], name) {
				return false
			}
			element(path, text)
			path, text = path[:max(parent, 0)], nil
			if len(path) == 0 {
				return len(bytes.Trim(doc, " \t\n")) == 0
			}
		}
		if end = bytes.IndexByte(doc, '<'); end < 0 || !isPlainText(doc[:end]) {
			return false
		}
		if text != nil { // after a start tag
			text = doc[:end]
		}
		doc = doc[end:]
	}
}

// cutNamespace removes the attribute xmlns from the start tag of a document. Any other attribute makes the result an
// invalid name.
func cutNamespace(tag []byte) []byte {
	name, value, found := bytes.Cut(tag, []byte(` xmlns="`))
	if value, ok := bytes.CutSuffix(value, []byte(`"`)); found && (!ok || !isPlainText(value) || bytes.IndexByte(value, '"') >= 0) {
		return nil
	}
	return name
}

func isPlainName(name []byte) bool {
	for i, c := range name {
		if (c|0x20 < 'a' || c|0x20 > 'z') && (i == 0 || c < '0' || c > '9') {
			return false
		}
	}
	return len(name) > 0
}

// isPlainText reports whether text stands for itself in XML.
func isPlainText(text []byte) bool {
	for _, c := range text {
		if c < ' ' && c != '\n' && c != '\t' || c > '~' || c == '&' || c == '<' || c == '>' {
			return false
		}
	}
	return true
}

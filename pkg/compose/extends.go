package compose

import (
	"path/filepath"

	"go.yaml.in/yaml/v4"
)

// extends scans the service that the service at path extends, and records its keys at path. compose-go merges the
// services, and reports a loop or a missing service.
func (s *scan) extends(value *yaml.Node, path string) {
	service := field(value, "service")
	if service == nil {
		service = anchored(value) // the short form
	}
	name := s.interpolated(service)
	file := s.fileOfBase(field(value, "file"), path)
	if file == nil {
		s.extended[name] = true
		return
	}
	file.service = name
	for by := file.by; by != nil; by = by.by {
		if by.path == file.path && by.service == name {
			return
		}
	}
	s.within(file, s.env, func(root *yaml.Node) {
		if n := anchored(field(field(root, "services"), name)); n != nil && n.Kind == yaml.MappingNode {
			s.mapping(n, path, "services.*")
		}
	})
}

// fileOfBase returns the file with the extended service. from is the value of extends.file, or nil. The result is nil
// after a problem, and if the service is scanned anyway.
func (s *scan) fileOfBase(from *yaml.Node, path string) *source {
	if from != nil {
		file := s.follow(from, below1(path, "extends.file"), s.interpolated(from))
		if file != nil {
			file.dir = filepath.Dir(file.path)
		}
		return file
	}
	if !s.inBase() {
		return nil
	}
	same := *s.current
	same.by, same.isRepeat = s.current, true
	return &same
}

// inBase reports whether an extended service is being scanned, whose keys can be overridden.
func (s *scan) inBase() bool { return s.current.service != "" }

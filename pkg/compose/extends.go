package compose

import (
	"cmp"
	"path/filepath"

	"go.yaml.in/yaml/v4"
)

// extends scans the service that the service at path extends, and records its keys at path. compose-go merges the
// services, and reports a loop or a missing service.
func (s *scan) extends(value *yaml.Node, path string) {
	if !s.inBase() && !s.countBases(value, path) {
		return
	}
	name := s.nameOfBase(value)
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

// nameOfBase returns the service that a value of extends names.
func (s *scan) nameOfBase(value *yaml.Node) string {
	if service := field(value, "service"); service != nil {
		return s.interpolated(service)
	}
	return s.interpolated(anchored(value)) // the short form
}

// countBases adds the size of an extended service to the deploy's size, and that of each service further up the chain.
// It returns false if the deploy then exceeds a limit. compose-go copies all these services for each one that extends
// them, and reads the whole of each file once.
func (s *scan) countBases(value *yaml.Node, path string) bool {
	outer := s.current
	defer func() { s.current = outer }()
	seen := map[*yaml.Node]bool{}
	for value != nil {
		name := s.nameOfBase(value)
		if from := field(value, "file"); from != nil {
			file := s.fileOfBase(from, path)
			if file == nil {
				break
			}
			s.current = file
			if !file.isRepeat && !s.countAll(file.roots) {
				break
			}
		}
		base := s.current.serviceNamed(name)
		if base == nil || seen[base] || !s.count(base) {
			break
		}
		seen[base] = true
		value = field(base, "extends")
	}
	return !s.isTooLarge
}

// serviceNamed returns a service or job of the file, or nil.
func (f *source) serviceNamed(name string) (service *yaml.Node) {
	for _, root := range f.roots {
		service = cmp.Or(field(field(root, "services"), name), field(field(root, "jobs"), name), service)
	}
	return service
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
	same.by = s.current
	return &same
}

// inBase reports whether an extended service is being scanned, whose keys can be overridden.
func (s *scan) inBase() bool { return s.current.service != "" }

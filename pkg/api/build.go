package api

import "fmt"

// ImageBuild describes how to build an image.
type ImageBuild struct {
	Name       string
	Tags       []string // further names
	Context    string   // absolute directory, or the URL of a repository or archive, which the engine fetches
	Dockerfile string   // path, absolute or relative to Context
	Inline     string   // the Dockerfile's text, in place of Dockerfile
	// Contexts are the build's other contexts by name: absolute directories, URLs, or
	// docker-image://IMAGE.
	Contexts map[string]string `json:",omitempty"`

	Args          map[string]*string // nil value: from the engine's environment, such as HTTP_PROXY
	Labels        map[string]string
	Target        string
	CacheFrom     []string // images, or entries such as type=local,src=DIR
	CacheTo       []string `json:",omitempty"` // entries such as type=inline
	NoCache       bool
	NoCacheFilter []string `json:",omitempty"` // stages that are built without a cache
	Pull          bool     // pull base images even if they are present
	Network       string
	ExtraHosts    []string // HOST:ADDRESS
	ShmBytes      int64
	Ulimits       []Ulimit `json:",omitempty"`
	Platform      string   // OS/ARCH; empty: the engine's
	Platforms     []string `json:",omitempty"` // several, in place of Platform

	Secrets      []BuildSecret `json:",omitempty"`
	SSH          []BuildSSH    `json:",omitempty"`
	Entitlements []string      `json:",omitempty"` // such as security.insecure
}

// BuildSecret is a secret that RUN steps can mount. No layer of the image contains it. The
// content is read when the image is built.
type BuildSecret struct {
	ID   string
	File string `json:",omitempty"` // absolute path
	// Env is the variable with the content, in place of File. Value is nil if it is not set.
	Env   string  `json:",omitempty"`
	Value *string `json:"-"`
}

// Format keeps the content out of logs and messages.
func (s BuildSecret) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "build secret %s", s.ID) }

// BuildSSH is an SSH agent, or a private key, that RUN steps can mount.
type BuildSSH struct {
	ID   string
	Path string `json:",omitempty"` // socket or key; empty: SSH_AUTH_SOCK
}

// BuilderRequest opens a connection to the Docker Engine of a node. The node sends FrameAttached, without data,
// and then both sides send FrameData.
type BuilderRequest struct {
	Node NodeID `json:"node"`
}

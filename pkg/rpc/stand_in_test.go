package rpc_test

import (
	"context"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/rpc"
)

// startStandIn answers the examples' calls on a temporary socket, so that they need no cluster.
func startStandIn() (socket string, stop func()) {
	dir, err := os.MkdirTemp("", "orch-example")
	if err != nil {
		log.Fatal(err)
	}
	socket = filepath.Join(dir, "orch.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		log.Fatal(err)
	}
	mux := rpc.NewMux()
	rpc.Serve(mux, api.CallServices, servicesOfShop)
	rpc.Serve(mux, api.CallDeploy, createServices)
	server := &http.Server{Handler: mux, Protocols: new(http.Protocols)}
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(listener)
	return socket, func() {
		server.Close()
		os.RemoveAll(dir)
	}
}

func servicesOfShop(_ context.Context, req *api.ServicesRequest) (*api.ServiceList, error) {
	if req.Stack != "shop" {
		return nil, api.Errorf(api.CodeNotFound, "there is no stack %s", req.Stack)
	}
	return &api.ServiceList{Services: []api.ServiceEntry{
		{Status: api.ServiceStatus{Name: "shop_db", Image: "postgres:17", Running: 1, Desired: 1}},
		{Status: api.ServiceStatus{Name: "shop_web", Image: "nginx:1.27", Running: 2, Desired: 3}},
	}}, nil
}

// createServices validates a request as a manager does, and stores nothing.
func createServices(_ context.Context, req *api.DeployRequest) (*api.DeployResponse, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	res := &api.DeployResponse{}
	for _, service := range req.Services {
		res.Services = append(res.Services, api.ServiceChange{Name: service.Name, Action: "created"})
	}
	return res, nil
}

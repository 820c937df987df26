package rpc_test

import (
	"context"
	"fmt"
	"log"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/compose"
	"github.com/orch-dev/orch/pkg/rpc"
)

// List the services of a stack.
func Example_listServices() {
	socket, stop := startStandIn() // on a node, the socket is /run/orch/orch.sock
	defer stop()

	client := rpc.NewLocalClient(socket)
	defer client.Close()

	list, err := rpc.Do(context.Background(), client, api.CallServices, &api.ServicesRequest{Stack: "shop"})
	if err != nil {
		log.Fatal(err)
	}
	for _, service := range list.Services {
		status := service.Status
		fmt.Printf("%s %d/%d %s\n", status.Name, status.Running, status.Desired, status.Image)
	}
	// Output:
	// shop_db 1/1 postgres:17
	// shop_web 2/3 nginx:1.27
}

// Deploy a compose file. The call returns when the cluster has stored the stack, before its tasks run.
func Example_deploy() {
	socket, stop := startStandIn() // on a node, the socket is /run/orch/orch.sock
	defer stop()

	const file = `
services:
  web:
    image: nginx:${TAG}
    deploy:
      replicas: 2
  cache:
    image: redis:7
`
	ctx := context.Background()
	sources := []compose.Source{{Name: "compose.yaml", Content: []byte(file)}}
	options := compose.Options{WorkingDir: "/srv/blog", Env: map[string]string{"TAG": "1.27"}}
	project, err := compose.Load(ctx, "blog", sources, options)
	if err != nil {
		log.Fatal(err) // names each mistake with its line
	}
	for _, warning := range project.Warnings {
		fmt.Println("warning:", warning.Message)
	}

	request := &api.DeployRequest{
		Stack:       project.Stack,
		Services:    project.Services,
		Files:       project.Files,
		Mirrors:     project.Mirrors,
		Pull:        project.Pull,
		CreatePaths: project.CreatePaths,
		Disabled:    project.Disabled,
	}
	for _, network := range project.Networks {
		request.Networks = append(request.Networks, api.NetworkSpec(network))
	}
	for _, volume := range project.Volumes {
		if volume.External {
			request.ExternalVolumes = append(request.ExternalVolumes, volume.Name)
		}
	}

	client := rpc.NewLocalClient(socket)
	defer client.Close()

	response, err := rpc.Do(ctx, client, api.CallDeploy, request)
	if err != nil {
		log.Fatal(err)
	}
	for _, change := range response.Services {
		fmt.Println(change.Name, change.Action)
	}
	// Output:
	// blog_cache created
	// blog_web created
}

package main

import "slices"

var pages = slices.Concat(
	reads(step{to: toPage, line: "GET /"}),
	once(action("/sign-in").with("code=$code"), action("/sign-out")),
	views("/", "/services", "/services/shop_web", "/services/shop_web/definition", "/tasks/$task",
		"/releases", "/releases/shop/1", "/releases/shop/1/rollback", "/nodes", "/nodes/n2", "/nodes/n1/drain",
		"/hosts", "/volumes", "/volumes/shop_data", "/network", "/events", "/logs?service=shop_web", "/unknown"),
)

// views returns a scene for each page. It runs once, because the web UI keeps slow answers for some seconds.
func views(paths ...string) (scenes []scene) {
	for _, path := range paths {
		scenes = append(scenes, once(page(path))...)
	}
	return scenes
}

var actions = slices.Concat(
	once(action("/services/shop_next/scale").with("replicas=1"), orch("service scale shop_next=0").untimed()),
	once(action("/services/shop_next/restart")),
	reads(action("/services/shop_next/pause").refused()),
	once(
		orch("stack history --quiet shop").keeping(`(?P<release>\d+)\s*$`).untimed(),
		orch("service update --label-add a=1 shop_next").untimed(),
		action("/releases/shop/$release/rollback"),
	),
	once(action("/nodes/n3/drain"), action("/nodes/n3/activate")),
)

var endpoints = reads(
	metrics("GET /metrics"), metrics("GET /targets"),
	docker("GET /_ping"), docker("HEAD /_ping"), docker("GET /version"), docker("GET /info"), docker("GET /events?since=1&until=$began"),
	docker("GET /distribution/NO-NAME/json").refused(), // a valid name may reach a registry
	docker("GET /containers/json"),
	docker("GET /networks"), docker("GET /networks/shop_default"),
	docker("GET /swarm"), docker("GET /swarm/unlockkey"), docker("GET /nodes"), docker("GET /nodes/n2"),
	docker("GET /services"), docker("GET /services?status=true"), docker("GET /services/shop_web"), docker("GET /services/shop_web/logs?stdout=1&tail=10"),
	docker("GET /tasks"), docker("GET /tasks/$task"), docker("GET /tasks/$task/logs?stdout=1&tail=10"),
	docker("GET /secrets"), docker("GET /configs"),
	docker("POST /swarm/init").refused(), docker("POST /swarm/join").refused(), docker("POST /swarm/leave").refused(), docker("POST /swarm/unlock").refused(),
	docker("POST /networks/shop_default/connect").with(`{"Container":"any"}`).refused(),
	docker("POST /networks/shop_default/disconnect").with(`{"Container":"any"}`).refused(),
	docker("DELETE /nodes/n2").refused(),
)

// version finds the version of an object, which its update must name.
const version = `"Index":(?P<version>\d+)`

var dockerWrites = slices.Concat(
	once(
		docker("POST /services/create").with(`{"Name":"extra","TaskTemplate":{"ContainerSpec":{"Image":"$image"}},"Mode":{"Replicated":{"Replicas":0}}}`),
		docker("GET /services/extra").keeping(version).untimed(),
		docker("POST /services/extra/update?version=$version").
			with(`{"Name":"extra","Labels":{"a":"1"},"TaskTemplate":{"ContainerSpec":{"Image":"$image"}},"Mode":{"Replicated":{"Replicas":0}}}`),
		docker("DELETE /services/extra"),
	),
	dockerFile("/secrets"), dockerFile("/configs"),
	once(
		docker("POST /networks/create").with(`{"Name":"unused","Driver":"overlay"}`),
		docker("DELETE /networks/unused"),
		docker(`POST /networks/prune?filters={"label":["bench-growth"]}`), // the engine is the machine's
	),
	once(
		docker("GET /nodes/n2").keeping(version).untimed(),
		docker("POST /nodes/n2/update?version=$version").with(`{"Role":"worker","Availability":"active","Labels":{"a":"1"}}`),
	),
	once(
		docker("GET /swarm").keeping(version+`.*"Spec":(?P<spec>\{.*\}),"TLSInfo"`).untimed(),
		docker("POST /swarm/update?version=$version").with("$spec"),
	),
	once(
		docker("POST /containers/create").with(`{"Image":"$image","Cmd":["job"]}`).keeping(`"Id":"(?P<own>\w+)"`),
		docker("POST /containers/$own/start"),
		docker("POST /containers/$own/restart"),
		docker("GET /containers/$own/json"),
		docker("DELETE /containers/$own?force=1").untimed(),
	),
)

func dockerFile(root string) []scene {
	return once(
		docker("POST "+root+"/create").with(`{"Name":"extra","Data":"YQ=="}`),
		docker("GET "+root+"/extra").keeping(version),
		docker("POST "+root+"/extra/update?version=$version").with(`{"Name":"extra","Labels":{"a":"1"}}`),
		docker("DELETE "+root+"/extra"),
	)
}

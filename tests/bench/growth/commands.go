package main

import "slices"

// untimedCommands has the commands that are in no scene, by the reason.
var untimedCommands = map[string][]string{
	"it needs machines with ssh":   {"cluster create", "cluster upgrade", "cluster reboot", "node add"},
	"it needs a Swarm":             {"migrate"},
	"its CPU time is in every row": {"daemon"},
	"it acts on the machine, and reads no cluster's state": {
		"lab up", "lab ls", "lab exec", "lab kill", "lab start", "lab cut", "lab heal", "lab down",
	},
}

var readingCommands = reads(
	orch("version"), orch("info"), orch("ps"), orch("logs --tail 10"), orch("__complete service ps shop_w"),
	orch("stack ls"), orch("stack ps shop"), orch("stack services shop"), orch("stack logs --tail 10 shop"),
	orch("stack history shop"), orch("stack diff shop"), orch("stack rollback --plan shop"), orch("stack rm --plan shop"),
	deploy("stack config shop"), deploy("deploy --plan shop"),
	orch("service ls"), orch("service inspect shop_web"), orch("service ps shop_web"), orch("service logs --tail 10 shop_web"),
	orch("service update --plan --force shop_web"),
	orch("job ls"), orch("job history shop_report"),
	orch("http ls"), orch("http paths www.shop.test"), orch("address ls"),
	orch("network ls"), orch("network inspect shop_default"),
	orch("volume ls"), orch("volume inspect shop_data"), orch("volume store ls"),
	orch("secret ls"), orch("config ls"), orch("image prune --plan"), orch("rebalance --plan"),
	orch("node ls"), orch("node inspect n2"), orch("node ps n2"), orch("node drain --plan n1"),
	orch("cluster inspect"), orch("cluster backup -"), orch("ca"), orch("join-token worker"),
	orch("user ls"), orch("notify ls"), orch("context ls"), orch("context show"), orch("context docker"),
	orch("top --no-stream"), orch("why shop_web"), orch("why n2"), orch("inspect shop_web"), orch("events --since 1h --until 0s"),
	orch("doctor").judging(), orch("risks"), orch("risks --compose shop"),
	orch("net ls"), orch("net flows"), orch("net drops"), orch("net trace 203.0.113.9 8080"), orch("net rules shop"),
	orch("net blocks"), orch("net list ls"), orch("net capture shop_web").endless(),
	orch("exec -T shop_web /probe job"), orch("cp shop_web:/etc/hostname -"), orch("port-forward shop_web 18080:8080").endless(),
	orch("ui --no-open --port 19479").endless(),
)

var stackCommands = slices.Concat(
	once(deploy("stack deploy shop")),
	once(deploy("deploy --env-file changed.env shop"), orch("stack rollback shop")),
	once(orch("stack restart shop")),
)

var serviceCommands = slices.Concat(
	once(
		orch("service create --no-resolve-image --name extra $image"),
		orch("service scale extra=2"),
		orch("service update --env-add A=1 extra"),
		orch("service rollback extra"),
		orch("service rm extra"),
	),
	once(orch("service update --label-add a=1 shop_next"), orch("service update --label-rm a shop_next").untimed()),
	once(
		orch("deploy -c canary.yaml canary").untimed(),
		orch("deploy -c canary.yaml --env-file changed.env canary").untimed(),
		orch("service pause canary_web"),
		orch("service resume --detach canary_web"),
		orch("service promote canary_web"),
		orch("stack rm --yes canary"),
	),
	once(orch("restart shop_db")),
	once(orch("run -T shop_report job")),
	once(orch("job run shop_report"), orch("job logs shop_report"), orch("job stop shop_report")),
)

var objectCommands = slices.Concat(
	once(orch("secret create extra content"), orch("secret inspect extra"), orch("secret rm --yes extra")),
	once(orch("config create extra content"), orch("config inspect extra"), orch("config rm --yes extra")),
	once(orch("network create extra"), orch("network rm extra")),
	once(orch("http retry www.shop.test"), orch("http renew --yes www.shop.test")),
	once(orch("address add 10.201.0.200"), orch("address move 10.201.0.200 --node n2"), orch("address rm 10.201.0.200")),
	once(orch("net block 203.0.113.9"), orch("net unblock 203.0.113.9")),
	once(orch("net list set office -").with("203.0.113.0/24\n"), orch("net list show office"), orch("net list rm --yes office")),
	once(orch("notify add team $hook"), orch("notify test team"), orch("notify rm --yes team")),
)

var volumeCommands = slices.Concat(
	once(
		orch("volume store create local $dir/store"),
		orch("volume store key local"),
		orch("volume store update --test local"),
		orch("volume backup shop_data"),
		orch("volume backups shop_data"),
		orch("volume verify shop_data"),
		orch("volume restore --plan shop_data"),
		orch("volume expire --plan --keep 7d shop_data"),
		orch("volume store rm --yes local"),
	),
	once(
		orch("volume inspect --format {{.node}} shop_data").keeping(`(?P<home>n\d)`).untimed(),
		orch("service update --detach --constraint-rm node.role==worker shop_db").untimed(),
		orch("volume move shop_data --node n1"),
		orch("volume use --plan shop_data --node $home"),
		orch("volume rm --yes shop_data --node $home"),
	),
	reads(orch("volume cancel shop_data").refused(), orch("volume forget shop_data").refused(), orch("volume unmirror --yes shop_data").refused()),
)

var accessCommands = slices.Concat(
	once(
		orch("user add ci --role deployer --stack shop --output first.orch"),
		orch("user update ci --stack-add blog"),
		orch("user renew ci --output ci.orch"),
		orch("context create work --from ci.orch"),
		orch("context update work --manager 10.201.0.11"),
		orch("context use work"),
		orch("context rm work"),
		orch("ca rotate --detach"), // it waits for the user
		orch("ca finish --yes"),
		orch("user rm --yes ci"),
	),
)

var clusterCommands = slices.Concat(
	once(orch("node update --label-add disk=ssd n2")),
	once(orch("node drain --yes n2"), orch("node activate n2")),
	once(orch("node promote n2"), orch("node demote n2")),
	once(orch("cluster update --name growth")),
	once(orch("cluster rotate-gossip-key --detach")),
)

// lastCommands leave a cluster that suits only the scenes after them.
var lastCommands = slices.Concat(
	once(
		orch("cluster update --autolock").untimed(),
		orch("unlock-key --quiet").keeping(`(?P<key>\S+)`),
		step{to: toLab, line: "restart"}.untimed(),
		orch("unlock").with("$key"),
	),
	once(
		orch("cluster backup state").untimed(),
		orch("cluster backup-key --quiet").keeping(`(?P<key>\S+)`),
		orch("join-token --quiet worker").keeping(`(?P<token>\S+)`).untimed(),
		orch("leave --yes --force --abandon-volumes").on("n3"),
		orch("init").on("n3"),
		orch("leave --yes --force").on("n3").untimed(),
		orch("join $token").on("n3"),
		orch("node rm --yes --force --abandon-volumes n3"),
		orch("leave --yes --force").on("n3").untimed(),
		orch("cluster restore --yes --rehearse state").on("n3").with("$key"),
		orch("leave --yes --force --abandon-volumes").on("n3").untimed(),
	),
	once(orch("cluster recover --yes --force")),
	once(orch("stack rm --yes shop")),
)

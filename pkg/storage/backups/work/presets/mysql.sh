# The preset for the images mysql and mariadb. It follows common.sh.
#
# The dump has accounts as statements, and not the schema mysql. So the new server keeps the accounts that its image
# has made for itself: root@localhost, and the health check's account, whose password is in the data directory.

client=$(command -v mariadb || command -v mysql) || fail "the image has neither mariadb nor mysql; set dump.command and dump.load"
root_password=$(setting MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)
root_unknown=$(setting MARIADB_RANDOM_ROOT_PASSWORD MYSQL_RANDOM_ROOT_PASSWORD MARIADB_ROOT_PASSWORD_HASH)
user=$(setting MARIADB_USER MYSQL_USER)
password=$(setting MARIADB_PASSWORD MYSQL_PASSWORD)
with_accounts='-- This dump has databases and accounts.'
need_root='Set MYSQL_ROOT_PASSWORD or MYSQL_ROOT_PASSWORD_FILE to the password of root, without a random password or a hash'

connect() { # PROGRAM ARGUMENT...
	if [ "$login" = root ]; then secret=$root_password; else secret=$password; fi
	program=$1
	shift
	MYSQL_PWD=$secret "$program" --host=localhost --protocol=socket --user="$login" \
		--default-character-set=utf8mb4 --max-allowed-packet=1G "$@"
}

sql() { connect "$client" --batch --raw --skip-column-names --binary-mode --skip-reconnect --comments "$@"; }

# query STATEMENT does not depend on the server's sql_mode.
query() { sql --execute="SET sql_mode = ''; $1"; }

try_login() { # NAME
	login=$1 denied=
	answer=$(query 'SELECT @@skip_networking' 2>&1) && return
	problem=$answer
	case $answer in *'ERROR 1045 '* | *'ERROR 1698 '*) denied=yes ;; esac
	return 1
}

# A wrong password of root is an error: a dump as another user would silently lack data.
ready() {
	if [ -n "$root_unknown" ]; then
		[ -n "$user" ] || fail "the password of root is unknown, and MYSQL_USER is not set. $need_root"
		try_login "$user"
	else
		try_login root || { [ -n "$denied" ] && [ -z "$root_password" ] && [ -n "$user" ] && try_login "$user"; }
	fi || {
		[ -z "$denied" ] || [ -z "$settled" ] || refused "$problem. The service's variables must have the current password of $login"
		return 1
	}
	[ -n "$settled" ] || [ "${answer##*"$newline"}" = 0 ]
}

databases="FROM information_schema.schemata WHERE schema_name NOT LIKE '#mysql50#%'
	AND CAST(schema_name AS BINARY) NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"

# describe_accounts sets the parts of queries that differ between the servers.
describe_accounts() {
	accounts="FROM mysql.user WHERE user NOT IN ('mariadb.sys', 'mysql.sys', 'mysql.session', 'mysql.infoschema')
		AND (user, host) <> ('root', 'localhost')"
	account="CONCAT(QUOTE(user), '@', QUOTE(host))" role=FALSE public=FALSE
	if [ -n "$mariadb" ]; then
		accounts="$accounts AND NOT (user = 'healthcheck' AND host IN ('localhost', '127.0.0.1', '::1'))"
		role="CAST(is_role AS BINARY) = 'Y'"
		public="($role AND user = 'PUBLIC')"
		account="IF($public, 'PUBLIC', IF($role, QUOTE(user), $account))"
	fi
}

# show QUERY runs the statements that the query returns.
show() {
	statements=$(query "$1")
	sql <<-END
		SET sql_mode = '';
		/*!80017 SET print_identified_with_as_hex = ON */;
		$statements
	END
}

dump_accounts() {
	query "SELECT CONCAT('CREATE ROLE ', $account, ';') $accounts AND $role AND NOT $public ORDER BY user"
	# A user's default role must exist before the user.
	show "SELECT CONCAT('SHOW CREATE USER ', $account, '; SELECT '';'';') $accounts AND NOT $role
		ORDER BY /*!80000 (user, host) IN (SELECT user, host FROM mysql.default_roles), */ user, host"
}

# A grant outlives its table or column, but cannot be given again. A procedure can skip exactly these errors.
dump_grants() {
	grants=$(show "SELECT CONCAT('SHOW GRANTS FOR ', $account, ';') $accounts ORDER BY $role DESC, user, host")
	printf '%s\n' "SET NAMES utf8mb4, sql_mode = '';" 'USE mysql;' 'DELIMITER ;;' \
		'CREATE PROCEDURE orch_grants() BEGIN DECLARE CONTINUE HANDLER FOR 1054, 1146, 1305 BEGIN END;'
	for grant in $grants; do printf '%s;\n' "$grant"; done
	printf '%s\n' 'END;;' 'DELIMITER ;' 'CALL orch_grants();' 'DROP PROCEDURE orch_grants;'
}

# Refuses a dump that the same user could not load again.
check_user() {
	[ -n "$names" ] || fail "user $login has no database. $need_root"
	routines="FROM information_schema.routines WHERE routine_schema <> 'sys'" # MySQL shows these to every user
	refused=$(query "SELECT @@log_bin AND NOT @@log_bin_trust_function_creators AND (
		EXISTS (SELECT 1 FROM information_schema.triggers) OR
		EXISTS (SELECT 1 $routines AND routine_type = 'FUNCTION'))")
	[ "$refused" = 0 ] || fail "user $login could not restore triggers and functions, because the server has a binary log. \
$need_root; or start the server with --log-bin-trust-function-creators"
	hidden=$(query "SELECT routine_name $routines AND routine_definition IS NULL LIMIT 1")
	[ -z "$hidden" ] || fail "user $login may not read the routine $hidden. $need_root"
}

# One row for each statement: in longer statements, one new row would move all later breaks, and defeat deduplication.
dump_databases() {
	dumper=$(command -v mariadb-dump || command -v mysqldump) || fail "the image has neither mariadb-dump nor mysqldump"
	set -- --single-transaction --quick --routines --events --triggers --no-tablespaces \
		--skip-extended-insert --skip-add-locks --skip-dump-date
	help=$("$dumper" --help)
	case $help in *--set-gtid-purged*) set -- "$@" --set-gtid-purged=OFF ;; esac # would take a global lock
	case $help in *--dump-history*) set -- "$@" --dump-history ;; esac
	# shellcheck disable=SC2086 # one name on each line
	connect "$dumper" "$@" --databases -- $names
}

dump() {
	IFS=$newline
	names=$(query "SELECT schema_name $databases ORDER BY 1")
	if [ "$login" = root ]; then
		printf '%s\n' "$with_accounts" "SET NAMES utf8mb4, sql_mode = '';"
		dump_accounts
	else
		check_user
		echo '-- This dump has the databases of one user.'
	fi
	[ -z "$names" ] || dump_databases
	[ "$login" != root ] || dump_grants
	echo "SELECT '$end';"
}

# Leaves out the dynamic privileges that the server does not have. MySQL 8.2 has split SET_USER_ID in two.
# shellcheck disable=SC2016 # awk's
adapt_grants='
function has(name) { return index(toupper(ENVIRON["privileges"]), "\n" name "\t") }
/^CREATE PROCEDURE orch_grants\(/ { grants = 1 }
grants && /^GRANT [A-Z_,]*_[A-Z_,]* ON \*\.\* TO / {
	names = $2
	if (!has("SET_USER_ID")) sub(/SET_USER_ID/, "SET_ANY_DEFINER,ALLOW_NONEXISTENT_DEFINER", names)
	kept = ""
	for (n = split(names, name, ","); n; n--) if (has(name[n])) kept = kept "," name[n]
	$0 = "GRANT " (kept ? substr(kept, 2) : "USAGE") substr($0, length("GRANT " $2) + 1)
}'

# Moves the views behind the grants: MariaDB creates a view only if its definer may run the view's functions.
# shellcheck disable=SC2016 # awk's
delay_views='
!holding && /^USE `/ { use = $0 }
accounts && !program && !views && /^-- Final view structure for view / { holding = 1; views = use }
/^SET NAMES utf8mb4, sql_mode = / { holding = 0 }
holding { views = views "\n" $0; next }
views && $0 == "DROP PROCEDURE orch_grants;" { $0 = $0 "\n" views }'

# Joins the rows of a table to long statements, which load several times faster. Only root may name other
# accounts as definers, so another login becomes the definer itself.
# shellcheck disable=SC2016 # awk's
join_rows='
function finish() { if (size) print ";"; size = 0 }
/^DELIMITER / { program = $2 != ";" }
!program && match($0, /^INSERT INTO `[^`]*` (\([^()]*\) )?VALUES /) && substr($0, length($0) - 1) == ");" {
	start = substr($0, 1, RLENGTH)
	if (start != last || size + length($0) > 500000) finish()
	printf "%s%s", (size ? ",\n" : start), substr($0, RLENGTH + 1, length($0) - RLENGTH - 1)
	last = start
	size += length($0)
	next
}
!root && /^(\/\*!|CREATE DEFINER=)/ { sub(/DEFINER=`[^`]*`(@`[^`]*`)?/, "DEFINER=CURRENT_USER") }
{ finish(); print }
END { finish() }'

load() {
	awk=$(command -v gawk || command -v awk) || fail "the image has no awk; set dump.command and dump.load"
	IFS= read -r first || fail "the dump is empty"
	first_steps=$(query "SELECT CONCAT('DROP DATABASE \`', REPLACE(schema_name, '\`', '\`\`'), '\`;') $databases")
	has_accounts=0
	if [ "$first" = "$with_accounts" ]; then
		has_accounts=1
		[ "$login" = root ] || fail "the dump has accounts, which only root can load. $need_root"
		first_steps=$first_steps$(query "SELECT CONCAT('DROP ', IF($role, 'ROLE ', 'USER '), $account, ';') $accounts AND NOT $public")
	fi
	root=0
	if [ "$login" = root ]; then
		root=1 first_steps="SET sql_log_bin = 0; $first_steps"
		query 'SET GLOBAL max_allowed_packet = 1073741824' # until the server stops
	fi
	privileges=$(query 'SHOW PRIVILEGES')
	output=$({
		printf '%s\n' "SET sql_mode = '', foreign_key_checks = 0, autocommit = 1; $first_steps"
		echo '/*!80400 SET restrict_fk_on_non_standard_key = OFF */;' # as in the versions before
		privileges=$newline$privileges LC_ALL=C "$awk" -v root=$root -v accounts=$has_accounts "$adapt_grants$delay_views$join_rows"
	} | sql)
	check_end "$output"
}

check() {
	database=$(setting MARIADB_DATABASE MYSQL_DATABASE)
	names=$(query "SELECT schema_name $databases ORDER BY 1")
	[ -z "$database" ] || missing "$database" "$names"
}

await_server mariadbd mysqld
mariadb=$(query "SELECT 'yes' FROM DUAL WHERE VERSION() LIKE '%MariaDB%'")
describe_accounts
"$1"

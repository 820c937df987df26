# The preset for the image postgres, and for images that are based on it. It follows common.sh.

command -v pg_dumpall >/dev/null || fail "the image has no pg_dumpall; set dump.command and dump.load"
user=$(setting POSTGRES_USER)
password=$(setting POSTGRES_PASSWORD)
unset PGHOST PGHOSTADDR PGDATABASE PGSERVICE PGCLIENTENCODING # they may be meant for clients of another server
export PGUSER="${user:-postgres}" PGPASSWORD="${password:-${PGPASSWORD:-}}" PGOPTIONS=

sql() { psql --no-psqlrc --no-password --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1 "$@"; }

ready() {
	# The server's arguments may have changed the port and the socket's directory.
	if [ -r "${PGDATA:-}/postmaster.pid" ] && { read -r _ && read -r _ && read -r _ && read -r port && read -r dir; } <"$PGDATA/postmaster.pid"; then
		export PGPORT="$port" PGHOST="$dir"
	fi
	if ! answer=$(sql --dbname=template1 --command="SELECT current_setting('listen_addresses') <> ''" 2>&1); then
		problem=$answer
		# The second attempt tells a refused login from a server that has just become ready.
		if [ -n "$settled" ] && pg_isready --quiet --dbname=template1 && ! problem=$(sql --dbname=template1 --command= 2>&1); then
			refused "$problem. POSTGRES_USER and POSTGRES_PASSWORD must be the current login of a superuser"
		fi
		return 1
	fi
	[ -n "$settled" ] || [ "${answer##*"$newline"}" = t ]
}

# Prints statements that write the configuration files of the data directory again, in a server of the same major
# version. A file that is mounted read-only stays as it is.
settings() {
	printf '%s\n' '\connect template1' 'BEGIN READ WRITE;'
	sql --dbname=template1 <<-'END'
		SELECT format($$DO $do$ DECLARE content oid := lo_from_bytea(0, decode('%s', 'hex')); BEGIN
			PERFORM lo_export(content, %L) WHERE current_setting('server_version_num')::int / 10000 = %s;
			EXCEPTION WHEN insufficient_privilege THEN NULL; END $do$;$$,
			encode(pg_read_binary_file(name), 'hex'), name, current_setting('server_version_num')::int / 10000)
		FROM unnest(ARRAY['pg_hba.conf', 'pg_ident.conf', 'postgresql.conf', 'postgresql.auto.conf']) name
		WHERE (pg_stat_file(name, true)).size IS NOT NULL;
	END
	printf '%s\n' 'ROLLBACK;'
}

# Only with --clean does the dump have the settings of the databases postgres and template1.
dump() {
	pg_dumpall --no-password --clean --if-exists
	settings
	printf '%s\n' "\\echo $end"
}

# Removes everything that the image and its init scripts have created, except the superuser.
empty_server() {
	sql --dbname=postgres --output=/dev/null <<-'END'
		SELECT CASE WHEN current_setting('server_version_num')::int >= 130000 THEN 'WITH (FORCE)' ELSE '' END AS force \gset
		SELECT format('ALTER DATABASE %I IS_TEMPLATE false', datname), format('DROP DATABASE %I %s', datname, :'force')
			FROM pg_database WHERE datname NOT IN ('template0', 'postgres') \gexec
		CREATE DATABASE template1 TEMPLATE template0 IS_TEMPLATE true;
		\connect template1
		DROP DATABASE postgres :force;
		CREATE DATABASE postgres TEMPLATE template0;
		SELECT format('DROP OWNED BY %I', rolname), format('DROP ROLE %I', rolname)
			FROM pg_roles WHERE rolname <> current_user AND rolname !~ '^pg_' \gexec
	END
}

# Copies the dump without the two statements that must fail: the superuser exists, and cannot drop itself.
spare_superuser() {
	while IFS= read -r line; do
		case $line in
		"DROP ROLE IF EXISTS $superuser;" | "CREATE ROLE $superuser;") ;;
		*) printf '%s\n' "$line" ;;
		esac
		case $line in '\connect '*) break ;; esac # the roles come before the first database
	done
	cat # its input is a pipe, on which no cat hangs; the options that a dd would need are not in all images
}

load() {
	PGOPTIONS='-c synchronous_commit=off -c default_transaction_read_only=off -c statement_timeout=0 -c client_min_messages=error'
	superuser=$(sql --dbname=postgres --command='SELECT quote_ident(current_user)')
	empty_server
	output=$(spare_superuser | sql --dbname=postgres --output=/dev/null)
	check_end "$output"
	sql --dbname=template1 --command=CHECKPOINT # the commits have not waited for the disk
}

check() {
	database=$(setting POSTGRES_DB)
	names=$(sql --dbname=template1 --command='SELECT datname FROM pg_database WHERE NOT datistemplate ORDER BY 1')
	missing "${database:-$PGUSER}" "$names"
}

await_server postgres
"$1"

// Runs before each release, while the old version still serves. So it only adds, and it can run again.
import pg from 'pg'
import { asAdmin, password, role } from './database.js'

await asAdmin().query(`
  CREATE TABLE IF NOT EXISTS orders (
    id serial PRIMARY KEY,
    item text NOT NULL,
    placed timestamptz NOT NULL DEFAULT now(),
    shipped timestamptz
  );
  DO $$ BEGIN CREATE ROLE ${role}; EXCEPTION WHEN duplicate_object THEN END $$;
  ALTER ROLE ${role} LOGIN PASSWORD ${pg.escapeLiteral(password)};
  GRANT pg_read_all_data, pg_write_all_data TO ${role};
`)
console.log(`the tables and the role ${role} are ready`)

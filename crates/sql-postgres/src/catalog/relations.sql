-- The relations of pg_catalog and information_schema, with the columns that clients read.
-- They are derived from ottla_catalog_relations, ottla_catalog_columns and ottla_catalog_types.

CREATE VIEW pg_namespace (oid, nspname, nspowner, nspacl) AS
  VALUES (11, 'pg_catalog', 10, NULL::TEXT[]), (2200, 'public', 10, NULL), (13000, 'information_schema', 10, NULL);

CREATE VIEW pg_database AS
  SELECT 1 AS oid, current_database() AS datname, 10 AS datdba, 6 AS encoding, 'c' AS datlocprovider,
    FALSE AS datistemplate, TRUE AS datallowconn, -1 AS datconnlimit, 0 AS dattablespace, 'C' AS datcollate,
    'C' AS datctype, NULL::TEXT AS daticulocale, NULL::TEXT[] AS datacl;

CREATE VIEW pg_roles AS
  SELECT 10 AS oid, current_user() AS rolname, FALSE AS rolsuper, TRUE AS rolinherit, FALSE AS rolcreaterole,
    FALSE AS rolcreatedb, TRUE AS rolcanlogin, FALSE AS rolreplication, -1 AS rolconnlimit,
    NULL::TIMESTAMP AS rolvaliduntil, FALSE AS rolbypassrls;

CREATE VIEW pg_class AS
  SELECT oid, name AS relname, 2200 AS relnamespace, 0 AS reltype, 0 AS reloftype, 10 AS relowner, 0 AS relam,
    0 AS reltablespace, 0 AS relpages, -1e0 AS reltuples, 0 AS reltoastrelid, FALSE AS relhasindex,
    FALSE AS relisshared, 'p' AS relpersistence, kind AS relkind, 0 AS relchecks, FALSE AS relhasrules,
    FALSE AS relhastriggers, FALSE AS relhassubclass, FALSE AS relrowsecurity, FALSE AS relforcerowsecurity,
    TRUE AS relispopulated, 'd' AS relreplident, FALSE AS relispartition, NULL::TEXT[] AS relacl,
    NULL::TEXT[] AS reloptions, NULL::TEXT AS relpartbound
  FROM ottla_catalog_relations;

CREATE VIEW pg_attribute AS
  SELECT relation AS attrelid, name AS attname, type_oid AS atttypid, -1 AS attstattarget, type_length AS attlen,
    number AS attnum, modifier AS atttypmod, 'p' AS attstorage, '' AS attcompression, is_required AS attnotnull,
    default_text IS NOT NULL AS atthasdef, '' AS attidentity, '' AS attgenerated, FALSE AS attisdropped, TRUE AS attislocal,
    0 AS attcollation, NULL::TEXT[] AS attacl, NULL::TEXT[] AS attoptions, NULL::TEXT[] AS attfdwoptions
  FROM ottla_catalog_columns;

CREATE VIEW pg_attrdef AS
  SELECT relation + number AS oid, relation AS adrelid, number AS adnum, default_text AS adbin
  FROM ottla_catalog_columns WHERE default_text IS NOT NULL;

CREATE VIEW pg_type AS
  SELECT oid, name AS typname, 11 AS typnamespace, 10 AS typowner, length AS typlen, 'b' AS typtype,
    CASE WHEN element = 0 THEN 'U' ELSE 'A' END AS typcategory, TRUE AS typisdefined, ',' AS typdelim, 0 AS typrelid,
    element AS typelem, array_oid AS typarray, CASE WHEN element = 0 THEN name || 'in' ELSE 'array_in' END AS typinput,
    FALSE AS typnotnull, 0 AS typbasetype, -1 AS typtypmod, 0 AS typndims, 0 AS typcollation, NULL::TEXT AS typdefault
  FROM ottla_catalog_types;

CREATE VIEW pg_tables AS
  SELECT 'public' AS schemaname, name AS tablename, current_user() AS tableowner, NULL::TEXT AS tablespace,
    FALSE AS hasindexes, FALSE AS hasrules, FALSE AS hastriggers, FALSE AS rowsecurity
  FROM ottla_catalog_relations WHERE kind = 'r';

CREATE VIEW pg_views AS
  SELECT 'public' AS schemaname, name AS viewname, current_user() AS viewowner, pg_get_viewdef(oid) AS definition
  FROM ottla_catalog_relations WHERE kind = 'v';

CREATE VIEW pg_matviews AS
  SELECT 'public' AS schemaname, name AS matviewname, current_user() AS matviewowner, NULL::TEXT AS tablespace,
    FALSE AS hasindexes, TRUE AS ispopulated, pg_get_viewdef(oid) AS definition
  FROM ottla_catalog_relations WHERE kind = 'm';

CREATE VIEW `INFORMATION_SCHEMA.SCHEMATA` AS
  SELECT current_database() AS catalog_name, nspname AS schema_name, current_user() AS schema_owner FROM pg_namespace;

-- As in PostgreSQL, materialized views are not part of information_schema.
CREATE VIEW `INFORMATION_SCHEMA.TABLES` AS
  SELECT current_database() AS table_catalog, 'public' AS table_schema, name AS table_name,
    CASE kind WHEN 'r' THEN 'BASE TABLE' ELSE 'VIEW' END AS table_type,
    CASE WHEN is_writable THEN 'YES' ELSE 'NO' END AS is_insertable_into, 'NO' AS is_typed
  FROM ottla_catalog_relations WHERE kind <> 'm';

CREATE VIEW `INFORMATION_SCHEMA.VIEWS` AS
  SELECT current_database() AS table_catalog, 'public' AS table_schema, viewname AS table_name,
    definition AS view_definition, 'NO' AS is_updatable
  FROM pg_views;

CREATE VIEW `INFORMATION_SCHEMA.COLUMNS` AS
  SELECT current_database() AS table_catalog, 'public' AS table_schema, r.name AS table_name, c.name AS column_name,
    c.number AS ordinal_position, c.default_text AS column_default,
    CASE WHEN c.is_required THEN 'NO' ELSE 'YES' END AS is_nullable,
    CASE WHEN t.element = 0 THEN format_type(t.oid, -1) ELSE 'ARRAY' END AS data_type,
    CASE WHEN t.name = 'bpchar' AND c.modifier > 0 THEN c.modifier - 4 END AS character_maximum_length,
    CASE t.name WHEN 'int2' THEN 16 WHEN 'int4' THEN 32 WHEN 'int8' THEN 64 WHEN 'float4' THEN 24 WHEN 'float8' THEN 53
      WHEN 'numeric' THEN (c.modifier - 4) / 65536 END AS numeric_precision,
    CASE WHEN t.name = 'numeric' THEN 10 WHEN t.name IN ('int2', 'int4', 'int8', 'float4', 'float8') THEN 2 END AS numeric_precision_radix,
    CASE WHEN t.name = 'numeric' THEN (c.modifier - 4) % 65536 WHEN t.name IN ('int2', 'int4', 'int8') THEN 0 END AS numeric_scale,
    CASE WHEN t.name = 'date' THEN 0 WHEN t.name IN ('time', 'timestamp', 'timestamptz', 'interval') THEN 6 END AS datetime_precision,
    NULL::TEXT AS collation_name, current_database() AS udt_catalog, 'pg_catalog' AS udt_schema, t.name AS udt_name,
    'NO' AS is_identity, 'NEVER' AS is_generated
  FROM ottla_catalog_relations r
  JOIN ottla_catalog_columns c ON c.relation = r.oid
  JOIN ottla_catalog_types t ON t.oid = c.type_oid
  WHERE r.kind <> 'm';

-- Ottla has none of the remaining objects.

CREATE VIEW `INFORMATION_SCHEMA.TABLE_CONSTRAINTS` AS
  SELECT '' AS constraint_catalog, '' AS constraint_schema, '' AS constraint_name, '' AS table_catalog,
    '' AS table_schema, '' AS table_name, '' AS constraint_type WHERE FALSE;

CREATE VIEW `INFORMATION_SCHEMA.KEY_COLUMN_USAGE` AS
  SELECT '' AS constraint_catalog, '' AS constraint_schema, '' AS constraint_name, '' AS table_catalog,
    '' AS table_schema, '' AS table_name, '' AS column_name, 0 AS ordinal_position WHERE FALSE;

CREATE VIEW pg_am AS SELECT 0 AS oid, '' AS amname, '' AS amtype WHERE FALSE;

CREATE VIEW pg_collation AS SELECT 0 AS oid, '' AS collname, 0 AS collnamespace WHERE FALSE;

CREATE VIEW pg_constraint AS
  SELECT 0 AS oid, '' AS conname, 0 AS connamespace, '' AS contype, FALSE AS condeferrable, FALSE AS condeferred,
    FALSE AS convalidated, 0 AS conrelid, 0 AS contypid, 0 AS conindid, 0 AS conparentid, 0 AS confrelid,
    '' AS confupdtype, '' AS confdeltype, ARRAY[0] AS conkey, ARRAY[0] AS confkey, '' AS conbin WHERE FALSE;

CREATE VIEW pg_description AS SELECT 0 AS objoid, 0 AS classoid, 0 AS objsubid, '' AS description WHERE FALSE;

CREATE VIEW pg_enum AS SELECT 0 AS oid, 0 AS enumtypid, 0e0 AS enumsortorder, '' AS enumlabel WHERE FALSE;

CREATE VIEW pg_extension AS SELECT 0 AS oid, '' AS extname, 0 AS extnamespace, '' AS extversion WHERE FALSE;

CREATE VIEW pg_index AS
  SELECT 0 AS indexrelid, 0 AS indrelid, 0 AS indnatts, 0 AS indnkeyatts, FALSE AS indisunique,
    FALSE AS indnullsnotdistinct, FALSE AS indisprimary, FALSE AS indisclustered, FALSE AS indisvalid,
    FALSE AS indisreplident, ARRAY[0] AS indkey, ARRAY[0] AS indclass, ARRAY[0] AS indoption, '' AS indexprs,
    '' AS indpred WHERE FALSE;

CREATE VIEW pg_inherits AS
  SELECT 0 AS inhrelid, 0 AS inhparent, 0 AS inhseqno, FALSE AS inhdetachpending WHERE FALSE;

CREATE VIEW pg_opclass AS SELECT 0 AS oid, '' AS opcname, FALSE AS opcdefault WHERE FALSE;

CREATE VIEW pg_policy AS
  SELECT 0 AS oid, '' AS polname, 0 AS polrelid, '' AS polcmd, FALSE AS polpermissive, ARRAY[0] AS polroles,
    '' AS polqual, '' AS polwithcheck WHERE FALSE;

CREATE VIEW pg_publication AS SELECT 0 AS oid, '' AS pubname, FALSE AS puballtables WHERE FALSE;

CREATE VIEW pg_publication_namespace AS SELECT 0 AS oid, 0 AS pnpubid, 0 AS pnnspid WHERE FALSE;

CREATE VIEW pg_publication_rel AS
  SELECT 0 AS oid, 0 AS prpubid, 0 AS prrelid, '' AS prqual, ARRAY[0] AS prattrs WHERE FALSE;

CREATE VIEW pg_rewrite AS SELECT 0 AS oid, '' AS rulename, 0 AS ev_class WHERE FALSE;

CREATE VIEW pg_sequence AS
  SELECT 0 AS seqrelid, 0 AS seqstart, 0 AS seqincrement, 0 AS seqmax, 0 AS seqmin, 0 AS seqcache, FALSE AS seqcycle
  WHERE FALSE;

CREATE VIEW pg_statistic_ext AS
  SELECT 0 AS oid, 0 AS stxrelid, '' AS stxname, 0 AS stxnamespace, 0 AS stxstattarget, ARRAY[''] AS stxkind WHERE FALSE;

CREATE VIEW pg_tablespace AS SELECT 0 AS oid, '' AS spcname WHERE FALSE;

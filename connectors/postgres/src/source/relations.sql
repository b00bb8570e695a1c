-- One JSON object for each table that meets the condition in braces, which `relations.rs` replaces.
-- The query locks no table.
--
-- The catalog row of a system column is never updated, so its `xmin` and `cmin` identify the command
-- that created the table. A rename updates the table's type, and `ATTACH PARTITION` its columns.
SELECT json_build_object(
  'id', c.oid::bigint,
  'schema', n.nspname,
  'name', c.relname,
  'partitioned', c.relkind = 'p',
  'partition', c.relispartition,
  'logged', c.relpersistence = 'p',
  'file', c.relfilenode::bigint,
  'parents', (SELECT json_agg(inhparent::bigint ORDER BY inhseqno) FROM pg_inherits WHERE inhrelid = c.oid),
  'link', (SELECT max(xmin::text::bigint) FROM pg_inherits WHERE inhrelid = c.oid),
  'first_name', t.xmin = origin.xmin AND t.cmin = origin.cmin,
  'created_attached', c.relispartition AND own.has_original,
  'columns', own.columns)
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
JOIN pg_type t ON t.oid = c.reltype
JOIN pg_attribute origin ON origin.attrelid = c.oid AND origin.attname = 'tableoid'
CROSS JOIN LATERAL (
  SELECT array_agg(number) AS unique_numbers, array_agg(number) FILTER (WHERE indisprimary) AS primary_numbers
  FROM pg_index, unnest(indkey) AS number WHERE indrelid = c.oid AND indisunique) keys
CROSS JOIN LATERAL (
  SELECT bool_or(a.xmin = origin.xmin AND a.cmin = origin.cmin) AS has_original,
    json_agg(json_build_object(
      'number', a.attnum,
      'name', a.attname,
      'type', a.atttypid::bigint,
      'modifier', a.atttypmod,
      'version', a.xmin::text::bigint,
      'unique', a.attnum = ANY (unique_numbers),
      'primary', a.attnum = ANY (primary_numbers),
      'backfilled', {HAS_MISSING}
    ) ORDER BY a.attnum) AS columns
  FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped) own
WHERE c.relkind IN ('r', 'p') AND n.nspname <> 'information_schema' AND n.nspname !~ '^pg_'
  AND {CONDITION}

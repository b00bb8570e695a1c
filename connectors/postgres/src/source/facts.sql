-- One JSON object for each table in `requested`, which `facts.rs` defines. The query locks no
-- table. `to_jsonb` reads catalog columns that older servers lack. `facts.rs` also replaces the
-- condition in braces.
SELECT json_build_object(
  'schema', requested.schema_name,
  'name', requested.table_name,
  'partitioned', c.relkind = 'p',
  'row_filter', to_jsonb(member) ->> 'prqual' IS NOT NULL,
  'omits_updates', NOT p.pubupdate,
  'omits_deletes', NOT p.pubdelete,
  'columns', (
    SELECT json_agg(json_build_object(
      'name', a.attname,
      'type', a.atttypid::bigint,
      'modifier', a.atttypmod,
      'required', {HAS_NO_NULLS},
      'default', CASE WHEN generation = '' THEN pg_get_expr(d.adbin, 0) END,
      -- Since PostgreSQL 18, a publication can include stored generated columns. One that the
      -- connector is about to create does.
      'generated', generation <> ''
        AND NOT coalesce(is_listed, to_jsonb(p) ->> 'pubgencols' = generation,
          generation = 's' AND current_setting('server_version_num')::int >= 180000),
      'unpublished', NOT is_listed,
      'unreadable', NOT (has_schema_privilege(n.oid, 'USAGE')
        AND has_column_privilege(c.oid, a.attnum, 'SELECT'))
    ) ORDER BY a.attnum)
    FROM pg_attribute a
    LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
    CROSS JOIN LATERAL (
      SELECT coalesce(to_jsonb(a) ->> 'attgenerated', '') AS generation,
        nullif(to_jsonb(member) -> 'prattrs', 'null') @> to_jsonb(a.attnum) AS is_listed
      OFFSET 0 -- Evaluates the expressions only once.
    ) derived
    WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped),
  'children', (
    SELECT json_agg(json_build_object('schema', nspname, 'name', child.relname) ORDER BY child.oid)
    FROM pg_inherits JOIN pg_class child ON child.oid = inhrelid
    JOIN pg_namespace space ON space.oid = child.relnamespace
    WHERE inhparent = c.oid AND c.relkind = 'r'),
  -- The table itself, followed by its partitions.
  'parts', (
    WITH RECURSIVE tree AS (
      SELECT c.oid AS id
      UNION ALL SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = id WHERE c.relkind = 'p')
    SELECT json_agg(json_build_object(
      'name', part.relnamespace::regnamespace || '.' || quote_ident(part.relname),
      'partitioned', part.relkind = 'p',
      'logged', part.relkind = 'r' AND part.relpersistence = 'p',
      'full', part.relreplident = 'f',
      'keys', (
        SELECT json_agg(json_build_object(
          'primary', i.indisprimary,
          'identity', i.indimmediate
            AND CASE part.relreplident WHEN 'd' THEN i.indisprimary WHEN 'i' THEN i.indisreplident END,
          'columns', (
            SELECT json_agg(a.attname ORDER BY k.position)
            FROM unnest(i.indkey) WITH ORDINALITY AS k(attnum, position)
            JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = k.attnum
            WHERE k.position <= coalesce((to_jsonb(i) ->> 'indnkeyatts')::int, i.indnatts))
        ) ORDER BY i.indisprimary DESC, i.indisreplident DESC, index_class.relname)
        FROM pg_index i JOIN pg_class index_class ON index_class.oid = i.indexrelid
        WHERE i.indrelid = part.oid AND i.indisunique AND i.indisvalid
          AND i.indpred IS NULL AND i.indexprs IS NULL)
    ) ORDER BY part.oid <> c.oid, part.oid)
    FROM pg_class part WHERE part.oid = ANY (ARRAY(SELECT id FROM tree))),
  -- All rows are visible if one permissive policy and every restrictive policy is `true`.
  'hides_rows', row_security_active(c.oid) AND (
    SELECT bool_or(polpermissive AND is_true) AND bool_and(polpermissive OR is_true)
    FROM pg_policy CROSS JOIN LATERAL (
      SELECT CASE WHEN polqual::text LIKE '{CONST %' THEN pg_get_expr(polqual, 0) = 'true'
        ELSE false END AS is_true) derived
    WHERE polrelid = c.oid AND polcmd IN ('r', '*') AND polqual IS NOT NULL AND EXISTS (
      SELECT FROM unnest(polroles) AS grantee
      WHERE CASE grantee WHEN 0 THEN true ELSE pg_has_role(grantee, 'USAGE') END)
  ) IS NOT TRUE)
FROM requested
LEFT JOIN pg_namespace n ON n.nspname = requested.schema_name::name
LEFT JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = requested.table_name::name
LEFT JOIN pg_publication p ON p.pubname = requested.publication::name
LEFT JOIN pg_publication_rel member ON member.prpubid = p.oid AND member.prrelid = c.oid
ORDER BY requested.position

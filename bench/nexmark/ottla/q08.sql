-- New users who opened an auction in the window in which they registered.
CREATE MATERIALIZED VIEW "results" AS
WITH people AS (
  SELECT id, name, window_start, window_end
  FROM TABLE(TUMBLE(TABLE person, DESCRIPTOR(date_time), INTERVAL '10' SECOND))
  GROUP BY id, name, window_start, window_end
), sellers AS (
  SELECT seller, window_start, window_end
  FROM TABLE(TUMBLE(TABLE auction, DESCRIPTOR(date_time), INTERVAL '10' SECOND))
  GROUP BY seller, window_start, window_end
)
SELECT p.id, p.name, UNIX_TIMESTAMP(p.window_start) AS start_time
FROM people p JOIN sellers s
  ON p.id = s.seller AND p.window_start = s.window_start AND p.window_end = s.window_end
EMIT FINAL;

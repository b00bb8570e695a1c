-- New users who opened an auction in the window in which they registered.
CREATE TABLE results AS
SELECT p.id AS id_key, AS_VALUE(p.id) AS id, LATEST_BY_OFFSET(p.name) AS name,
  MIN(p.date_time) / 10000 * 10000 AS start_time
FROM person p JOIN auction a WITHIN 10 SECONDS GRACE PERIOD 4 SECONDS ON p.id = a.seller
WINDOW TUMBLING (SIZE 10 SECONDS, GRACE PERIOD 4 SECONDS)
WHERE p.date_time / 10000 = a.date_time / 10000
GROUP BY p.id;

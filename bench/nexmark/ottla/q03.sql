-- Local item suggestion.
CREATE STREAM results AS
SELECT p.name, p.city, p.state, a.id AS id
FROM auction a JOIN person p ON a.seller = p.id
  AND p.date_time BETWEEN a.date_time - INTERVAL '1' HOUR AND a.date_time + INTERVAL '1' HOUR
WHERE a.category = 10 AND p.state IN ('OR', 'ID', 'CA');

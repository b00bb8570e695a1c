-- Local item suggestion.
CREATE STREAM results AS
SELECT a.seller, p.name, p.city, p.state, a.id AS id
FROM auction a JOIN person p WITHIN 1 HOUR GRACE PERIOD 4 SECONDS ON a.seller = p.id
WHERE a.category = 10 AND p.state IN ('OR', 'ID', 'CA');

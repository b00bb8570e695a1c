-- Average winning price for each category.
CREATE TABLE winning AS
SELECT a.id, LATEST_BY_OFFSET(a.category) AS category, MAX(b.price) AS price
FROM auction a JOIN bid b WITHIN 1 HOUR GRACE PERIOD 4 SECONDS ON a.id = b.auction
WHERE b.date_time BETWEEN a.date_time AND a.expires
GROUP BY a.id;

CREATE TABLE results AS
SELECT category AS category_key, AS_VALUE(category) AS category, CAST(AVG(price) AS BIGINT) AS price
FROM winning
GROUP BY category;

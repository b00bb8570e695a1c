-- The number of bids in each user session.
SELECT bidder, COUNT(*) AS bid_count,
  EPOCH_MS(SESSION_START(event_time, INTERVAL '10' SECOND)) AS start_time,
  EPOCH_MS(SESSION_END(event_time, INTERVAL '10' SECOND)) AS end_time
FROM bid
GROUP BY bidder, SESSION(event_time, INTERVAL '10' SECOND)
-- The input may not close the later sessions.
HAVING EPOCH_MS(SESSION_END(event_time, INTERVAL '10' SECOND)) < $end_ms - 5000;

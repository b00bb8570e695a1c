CREATE TYPE post_status AS ENUM ('draft', 'published');
CREATE TABLE schema_migrations (version character varying NOT NULL PRIMARY KEY);
CREATE TABLE users (
  id bigserial PRIMARY KEY, email character varying DEFAULT '' NOT NULL, sign_in_count integer DEFAULT 0 NOT NULL,
  settings jsonb DEFAULT '{}' NOT NULL, created_at timestamp(6) NOT NULL
);
CREATE TABLE posts (
  id bigserial PRIMARY KEY, user_id bigint REFERENCES users (id) ON DELETE CASCADE, body text, tags character varying[] DEFAULT '{}',
  status post_status DEFAULT 'draft' NOT NULL, price numeric(8, 2), views integer, updated_at timestamp(6) NOT NULL
);
-- A join table has no key, so it has no targets.
CREATE TABLE posts_users (post_id bigint NOT NULL, user_id bigint NOT NULL);
INSERT INTO schema_migrations VALUES ('20260101000000');
INSERT INTO users (email, created_at) VALUES ('a@example.org', now()), ('b@example.org', now());
INSERT INTO posts (user_id, body, tags, price, updated_at) VALUES (1, 'First', '{a,b}', 1.5, now()), (2, NULL, '{}', NULL, now());
INSERT INTO posts_users VALUES (1, 2);

-- add_column with a default, and update_all in the same transaction
BEGIN;
ALTER TABLE users ADD admin boolean DEFAULT FALSE NOT NULL;
UPDATE users SET admin = TRUE WHERE id = 1;
INSERT INTO schema_migrations (version) VALUES ('20260201000000');
COMMIT;

-- add_reference, change_column, remove_column and a new enum value
ALTER TYPE post_status ADD VALUE 'archived';
BEGIN;
ALTER TABLE posts ADD editor_id bigint;
CREATE INDEX index_posts_on_editor_id ON posts (editor_id);
ALTER TABLE posts ALTER COLUMN views TYPE bigint;
ALTER TABLE users DROP COLUMN sign_in_count;
COMMIT;
UPDATE posts SET status = 'archived', editor_id = 1, views = 7 WHERE id = 1;
INSERT INTO users (email, settings, created_at) VALUES ('c@example.org', '{"theme": "dark"}', now());

-- A large value, a touch that does not resend it, a cascade and a rollback
UPDATE posts SET body = (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 500) n) WHERE id = 1;
UPDATE posts SET updated_at = now() WHERE id = 1;
DELETE FROM users WHERE id = 2;
INSERT INTO schema_migrations (version) VALUES ('20260301000000');
DELETE FROM schema_migrations WHERE version = '20260301000000';

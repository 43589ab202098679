SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.concerto_erasure_times (
    "position" bigint NOT NULL,
    "time" bigint NOT NULL
);
CREATE TABLE public.concerto_erasures (
    user_key text NOT NULL,
    user_id text NOT NULL,
    "position" bigint NOT NULL,
    returned bigint NOT NULL
);
CREATE TABLE public.concerto_events (
    "position" bigint NOT NULL,
    user_key text NOT NULL,
    user_id text NOT NULL,
    item_id text NOT NULL,
    type text,
    value double precision,
    "time" bigint NOT NULL,
    received bigint NOT NULL,
    key text
);
CREATE TABLE public.concerto_store (
    format integer NOT NULL,
    name text NOT NULL,
    secret text,
    head bigint NOT NULL,
    pruned bigint NOT NULL
);
CREATE TABLE public.concerto_writers (
    writer text NOT NULL,
    sequence bigint NOT NULL,
    "position" bigint NOT NULL
);
INSERT INTO public.concerto_erasure_times VALUES (5, 1706486400000005);
INSERT INTO public.concerto_erasure_times VALUES (6, 1706486400000006);
INSERT INTO public.concerto_erasure_times VALUES (7, 1706486400000007);
INSERT INTO public.concerto_erasures VALUES ('u4', 'u4', 5, 0);
INSERT INTO public.concerto_erasures VALUES ('u5', 'u5', 6, 0);
INSERT INTO public.concerto_erasures VALUES ('u6', 'u6', 7, 11);
INSERT INTO public.concerto_events VALUES (3, 'u1', 'u1', 'p8', 'cart', 2.5, 1706486460000000, 1706486460, NULL);
INSERT INTO public.concerto_events VALUES (4, 'u1', 'u1', 'p41', 'purchase', NULL, 1706486520000000, 1706486520, NULL);
INSERT INTO public.concerto_events VALUES (8, 'u3', 'u3', 'p8', 'purchase', NULL, 1706486580000000, 1706486580, 'order-1');
INSERT INTO public.concerto_events VALUES (9, 'u3', 'u3', 'p21', 'view', NULL, 1706486640000000, 1706486640, NULL);
INSERT INTO public.concerto_events VALUES (10, 'gäst', 'gäst', 'p3', 'cart', NULL, 1706486700000000, 1706486700, NULL);
INSERT INTO public.concerto_events VALUES (11, 'u6', 'u6', 'p5', 'view', NULL, 1706486760000000, 1706486760, NULL);
INSERT INTO public.concerto_store VALUES (1, 'cdcdb7c82271b864', NULL, 11, 2);
INSERT INTO public.concerto_writers VALUES ('ef3ab7acaee3b18f', 6, 11);
ALTER TABLE ONLY public.concerto_erasure_times
    ADD CONSTRAINT concerto_erasure_times_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.concerto_erasures
    ADD CONSTRAINT concerto_erasures_pkey PRIMARY KEY (user_key);
ALTER TABLE ONLY public.concerto_erasures
    ADD CONSTRAINT concerto_erasures_position_key UNIQUE ("position");
ALTER TABLE ONLY public.concerto_events
    ADD CONSTRAINT concerto_events_pkey PRIMARY KEY ("position");
ALTER TABLE ONLY public.concerto_events
    ADD CONSTRAINT concerto_events_user_key_key_key UNIQUE (user_key, key);
ALTER TABLE ONLY public.concerto_store
    ADD CONSTRAINT concerto_store_pkey PRIMARY KEY (format);
ALTER TABLE ONLY public.concerto_writers
    ADD CONSTRAINT concerto_writers_pkey PRIMARY KEY (writer);
CREATE INDEX concerto_returns ON public.concerto_erasures USING btree (returned);

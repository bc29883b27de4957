-- +goose Up

-- Finds the dead letters of one entity, to erase them.
CREATE INDEX inbox_dead_letters_entity ON inbox_dead_letters (entity, type, cluster);

-- +goose Down

DROP INDEX inbox_dead_letters_entity;

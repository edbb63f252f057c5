/* ZooKeeper's C client: each kind of request, and a session that moves with its identity, its node and its watch. */

#include <arpa/inet.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zookeeper/zookeeper.h>

#define CHECK(condition) ((condition) ? (void)0 : (fprintf(stderr, "line %d: %s\n", __LINE__, #condition), exit(1)))
#define OPEN (&ZOO_OPEN_ACL_UNSAFE)

static sem_t connected, changed;

static void on_event(zhandle_t *zk, int type, int state, const char *path, void *context) {
    CHECK(state != ZOO_EXPIRED_SESSION_STATE);
    if (type == ZOO_SESSION_EVENT && state == ZOO_CONNECTED_STATE) sem_post(&connected);
    if (type == ZOO_CHANGED_EVENT && !strcmp(path, "/own")) sem_post(&changed);
}

static void nodes(zhandle_t *zk) {
    char text[64];
    int length = sizeof text;
    struct Stat stat;
    struct String_vector names;
    CHECK(zoo_create2(zk, "/a", NULL, -1, OPEN, ZOO_PERSISTENT, text, sizeof text, &stat) == ZOK && stat.czxid > 0);
    CHECK(zoo_get(zk, "/a", 0, text, &length, &stat) == ZOK && length == -1);
    CHECK(zoo_create(zk, "/a", "", 0, OPEN, ZOO_PERSISTENT, NULL, 0) == ZNODEEXISTS);
    CHECK(zoo_create(zk, "/a/n", "", 0, OPEN, ZOO_PERSISTENT_SEQUENTIAL, text, sizeof text) == ZOK && !strcmp(text, "/a/n0000000000"));
    CHECK(zoo_create(zk, "/a/container", "", 0, OPEN, ZOO_CONTAINER, NULL, 0) == ZOK);
    CHECK(zoo_create_ttl(zk, "/a/timed", "", 0, OPEN, ZOO_PERSISTENT_WITH_TTL, 3600000, NULL, 0) == ZOK);
    CHECK(zoo_get_children2(zk, "/a", 0, &names, &stat) == ZOK && names.count == 3 && stat.cversion == 3);
    CHECK(zoo_set2(zk, "/a", "one", 3, 0, &stat) == ZOK && stat.version == 1);
    CHECK(zoo_delete(zk, "/a", -1) == ZNOTEMPTY);
    CHECK(zoo_wexists(zk, "/a", on_event, NULL, &stat) == ZOK);
    CHECK(zoo_remove_all_watches(zk, "/a", ZWATCHTYPE_DATA, 0) == ZOK);
}

static void multi(zhandle_t *zk) {
    zoo_op_t parts[3];
    zoo_op_result_t results[3];
    zoo_create_op_init(&parts[0], "/b", "", 0, OPEN, ZOO_PERSISTENT, NULL, 0);
    zoo_check_op_init(&parts[1], "/a", 0);
    zoo_delete_op_init(&parts[2], "/a/timed", -1);
    CHECK(zoo_multi(zk, 3, parts, results) == ZBADVERSION && results[2].err == ZRUNTIMEINCONSISTENCY);
    CHECK(zoo_exists(zk, "/b", 0, NULL) == ZNONODE);
    zoo_check_op_init(&parts[1], "/a", 1);
    CHECK(zoo_multi(zk, 3, parts, results) == ZOK && zoo_exists(zk, "/b", 0, NULL) == ZOK);
}

static void move(zhandle_t *zk) {
    struct Stat stat;
    struct ACL_vector acl;
    struct sockaddr_in server;
    socklen_t length = sizeof server;
    int outcome;
    CHECK(zoo_add_auth(zk, "digest", "ann:hers", 8, NULL, NULL) == ZOK);
    CHECK(zoo_create(zk, "/own", "", 0, &ZOO_CREATOR_ALL_ACL, ZOO_EPHEMERAL, NULL, 0) == ZOK);
    CHECK(zoo_get_acl(zk, "/own", &acl, &stat) == ZOK && acl.count == 1 && !strncmp(acl.data[0].id.id, "ann:", 4));
    CHECK(zoo_exists(zk, "/own", 1, &stat) == ZOK);
    CHECK(zookeeper_get_connected_host(zk, (struct sockaddr *)&server, &length));
    printf("kill %d\n", ntohs(server.sin_port));
    fflush(stdout);
    getchar();
    sem_wait(&connected);
    while ((outcome = zoo_set2(zk, "/own", "moved", 5, -1, &stat)) == ZCONNECTIONLOSS) continue;
    CHECK(outcome == ZOK && stat.ephemeralOwner == zoo_client_id(zk)->client_id);
    sem_wait(&changed);
}

int main(int count, char **arguments) {
    sem_init(&connected, 0, 0);
    sem_init(&changed, 0, 0);
    zhandle_t *zk = zookeeper_init(arguments[1], on_event, 40000, NULL, NULL, 0);
    CHECK(zk);
    sem_wait(&connected);
    nodes(zk);
    multi(zk);
    move(zk);
    return zookeeper_close(zk);
}

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.*;
import java.util.concurrent.*;
import org.apache.curator.framework.*;
import org.apache.curator.framework.recipes.atomic.*;
import org.apache.curator.framework.recipes.barriers.*;
import org.apache.curator.framework.recipes.cache.*;
import org.apache.curator.framework.recipes.leader.*;
import org.apache.curator.framework.recipes.locks.*;
import org.apache.curator.framework.recipes.nodes.*;
import org.apache.curator.framework.recipes.queue.*;
import org.apache.curator.framework.recipes.shared.*;
import org.apache.curator.retry.RetryForever;

/** Curator's recipes with two sessions, and then some of them while each member is killed. */
public class Recipes {
    static final int WAIT_S = 60;
    static final RetryForever RETRY = new RetryForever(20);
    static final ExecutorService BESIDE = Executors.newSingleThreadExecutor();
    static CuratorFramework ann, bob;

    public static void main(String[] arguments) {
        try {
            ann = connect(arguments[0]);
            bob = connect(arguments[0]);
            locks();
            elections();
            barrierAndCounters();
            queue();
            nodes();
            kills(arguments[0].split(","));
            System.exit(0);
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
    }

    static CuratorFramework connect(String hosts) throws Exception {
        var client = CuratorFrameworkFactory.newClient(hosts, RETRY);
        client.start();
        check(client.blockUntilConnected(WAIT_S, SECONDS));
        return client;
    }

    static void check(boolean condition) {
        if (!condition) throw new AssertionError();
    }

    static void await(Callable<Boolean> condition) throws Exception {
        for (int look = 0; !condition.call(); look++) {
            check(look < WAIT_S * 100);
            Thread.sleep(10);
        }
    }

    static void excludes(InterProcessLock first, InterProcessLock second) throws Exception {
        first.acquire();
        check(!second.acquire(20, MILLISECONDS));
        var waiting = BESIDE.submit(() -> {
            second.acquire();
            second.release();
            return true;
        });
        first.release();
        waiting.get(WAIT_S, SECONDS);
    }

    static void locks() throws Exception {
        excludes(new InterProcessMutex(ann, "/locks/mutex"), new InterProcessMutex(bob, "/locks/mutex"));
        excludes(new InterProcessSemaphoreMutex(ann, "/locks/lease"), new InterProcessSemaphoreMutex(bob, "/locks/lease"));
        excludes(new InterProcessReadWriteLock(ann, "/locks/rw").readLock(), new InterProcessReadWriteLock(bob, "/locks/rw").writeLock());
        excludes(new InterProcessMutex(ann, "/locks/b"), new InterProcessMultiLock(bob, List.of("/locks/a", "/locks/b")));
        // Their parents are containers.
        await(() -> ann.checkExists().forPath("/locks") == null);
    }

    static void elections() throws Exception {
        try (var second = new LeaderLatch(bob, "/latch", "bob")) {
            try (var first = new LeaderLatch(ann, "/latch", "ann")) {
                first.start();
                check(first.await(WAIT_S, SECONDS));
                second.start();
                await(() -> second.getParticipants().size() == 2);
                check(!first.hasLeadership() || !second.hasLeadership());
            }
            check(second.await(WAIT_S, SECONDS));
        }
        var turns = new CountDownLatch(2);
        for (var client : List.of(ann, bob)) {
            new LeaderSelector(client, "/selector", new LeaderSelectorListenerAdapter() {
                public void takeLeadership(CuratorFramework leader) {
                    turns.countDown();
                }
            }).start();
        }
        check(turns.await(WAIT_S, SECONDS));
    }

    static long count(CuratorFramework client) throws Exception {
        var counter = new DistributedAtomicLong(client, "/counter", RETRY);
        var barrier = new DistributedDoubleBarrier(client, "/barrier", 2);
        check(barrier.enter(WAIT_S, SECONDS));
        for (int turn = 0; turn < 10; turn++) check(counter.increment().succeeded());
        check(barrier.leave(WAIT_S, SECONDS));
        return counter.get().postValue();
    }

    static void barrierAndCounters() throws Exception {
        var other = BESIDE.submit(() -> count(bob));
        // An increment whose answer is lost is made again.
        check(count(ann) >= 20 && other.get() >= 20);
        try (var hers = new SharedCount(ann, "/shared", 0); var his = new SharedCount(bob, "/shared", 0)) {
            hers.start();
            his.start();
            hers.setCount(7);
            await(() -> his.getCount() == 7);
        }
    }

    static void queue() throws Exception {
        SimpleDistributedQueue in = new SimpleDistributedQueue(ann, "/queue"), out = new SimpleDistributedQueue(bob, "/queue");
        for (byte entry = 0; entry < 5; entry++) in.offer(new byte[] {entry});
        for (byte entry = 0; entry < 5; entry++) check(out.poll(WAIT_S, SECONDS)[0] == entry);
    }

    static void nodes() throws Exception {
        try (var hers = new GroupMember(ann, "/group", "ann")) {
            hers.start();
            try (var his = new GroupMember(bob, "/group", "bob")) {
                his.start();
                await(() -> hers.getCurrentMembers().containsKey("bob"));
            }
            await(() -> !hers.getCurrentMembers().containsKey("bob"));
        }
        try (var node = new PersistentTtlNode(ann, "/timed", 300, new byte[0])) {
            node.start();
            await(() -> ann.checkExists().forPath("/timed/touch") != null);
        }
        await(() -> ann.checkExists().forPath("/timed") == null);
    }

    /** A lock stays with its owner, and a cache, which has a recursive watch, goes on following its tree. */
    static void kills(String[] members) throws Exception {
        new InterProcessMutex(ann, "/held").acquire();
        var cache = CuratorCache.build(bob, "/tree");
        cache.start();
        for (String member : members) {
            String port = member.split(":")[1], path = "/tree/deep/" + port;
            System.out.println("kill " + port);
            System.in.read();
            check(!new InterProcessMutex(bob, "/held").acquire(20, MILLISECONDS));
            ann.create().idempotent().creatingParentsIfNeeded().forPath(path);
            await(() -> cache.get(path).isPresent());
            ann.delete().quietly().forPath(path);
            await(() -> cache.get(path).isEmpty());
        }
    }
}

import java.net.InetSocketAddress;
import org.apache.avro.Protocol;
import org.apache.avro.ipc.generic.GenericRequestor;
import org.apache.avro.ipc.generic.GenericResponder;
import org.apache.avro.ipc.netty.NettyServer;
import org.apache.avro.ipc.netty.NettyTransceiver;

/** Forwards Flume's calls with Avro's own RPC, under the namespace that Flume 2 gives the protocol. Arguments: PORT NEXT_PORT. */
public class AvroRelay {
    private static final Protocol PROTOCOL = Protocol.parse("""
        {"protocol": "AvroSourceProtocol", "namespace": "org.apache.flume.avro",
         "types": [
           {"type": "enum", "name": "Status", "symbols": ["OK", "FAILED", "UNKNOWN"]},
           {"type": "record", "name": "AvroFlumeEvent", "fields": [
             {"name": "headers", "type": {"type": "map", "values": "string"}}, {"name": "body", "type": "bytes"}]}],
         "messages": {
           "appendBatch": {"request": [{"name": "events", "type": {"type": "array", "items": "AvroFlumeEvent"}}], "response": "Status"}}}
        """);

    public static void main(String[] arguments) throws Exception {
        var next = new GenericRequestor(PROTOCOL, new NettyTransceiver(loopback(arguments[1])));
        var responder = new GenericResponder(PROTOCOL) {
            @Override
            public Object respond(Protocol.Message message, Object request) throws Exception {
                return next.request(message.getName(), request);
            }
        };
        new NettyServer(responder, loopback(arguments[0])).join();
    }

    private static InetSocketAddress loopback(String port) {
        return new InetSocketAddress("127.0.0.1", Integer.parseInt(port));
    }
}

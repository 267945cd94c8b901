namespace LogCluster.AmqpComparison.Wire;

/// <summary>A decoded method. Its values include the properties and the body of its message, if it has one.</summary>
internal sealed record Method(string Name, OrderedDictionary<string, string> Values)
{
    /// <summary>Name, class, number and fields. A field has a type of <see cref="Fields"/>, or is a bit.</summary>
    private const string Specification = """
        connection.start 10 10 major:B minor:B properties:F mechanisms:S locales:S
        connection.start-ok 10 11 properties:F mechanism:z response:S locale:z
        connection.tune 10 30 channel-max:u frame-max:i heartbeat:u
        connection.tune-ok 10 31 channel-max:u frame-max:i heartbeat:u
        connection.open 10 40 host:z capabilities:z insist
        connection.open-ok 10 41 hosts:z
        connection.close 10 50 code:u text:z class:u method:u
        connection.close-ok 10 51
        connection.blocked 10 60 reason:z
        connection.unblocked 10 61
        connection.update-secret 10 70 secret:S reason:z
        connection.update-secret-ok 10 71
        channel.open 20 10 reserved:z
        channel.open-ok 20 11 reserved:S
        channel.flow 20 20 active
        channel.flow-ok 20 21 active
        channel.close 20 40 code:u text:z class:u method:u
        channel.close-ok 20 41
        access.request 30 10 realm:z exclusive passive active write read
        access.request-ok 30 11 ticket:u
        exchange.declare 40 10 ticket:u exchange:z type:z passive durable auto-delete internal no-wait arguments:F
        exchange.declare-ok 40 11
        exchange.delete 40 20 ticket:u exchange:z if-unused no-wait
        exchange.delete-ok 40 21
        exchange.bind 40 30 ticket:u destination:z source:z key:z no-wait arguments:F
        exchange.bind-ok 40 31
        exchange.unbind 40 40 ticket:u destination:z source:z key:z no-wait arguments:F
        exchange.unbind-ok 40 51
        queue.declare 50 10 ticket:u queue:z passive durable exclusive auto-delete no-wait arguments:F
        queue.declare-ok 50 11 queue:z messages:i consumers:i
        queue.bind 50 20 ticket:u queue:z exchange:z key:z no-wait arguments:F
        queue.bind-ok 50 21
        queue.purge 50 30 ticket:u queue:z no-wait
        queue.purge-ok 50 31 messages:i
        queue.delete 50 40 ticket:u queue:z if-unused if-empty no-wait
        queue.delete-ok 50 41 messages:i
        queue.unbind 50 50 ticket:u queue:z exchange:z key:z arguments:F
        queue.unbind-ok 50 51
        basic.qos 60 10 size:i count:u global
        basic.qos-ok 60 11
        basic.consume 60 20 ticket:u queue:z consumer:z no-local no-ack exclusive no-wait arguments:F
        basic.consume-ok 60 21 consumer:z
        basic.cancel 60 30 consumer:z no-wait
        basic.cancel-ok 60 31 consumer:z
        basic.publish 60 40 ticket:u exchange:z key:z mandatory immediate
        basic.return 60 50 code:u text:z exchange:z key:z
        basic.deliver 60 60 consumer:z tag:l redelivered exchange:z key:z
        basic.get 60 70 ticket:u queue:z no-ack
        basic.get-ok 60 71 tag:l redelivered exchange:z key:z messages:i
        basic.get-empty 60 72 reserved:z
        basic.ack 60 80 tag:l multiple
        basic.reject 60 90 tag:l requeue
        basic.recover-async 60 100 requeue
        basic.recover 60 110 requeue
        basic.recover-ok 60 111
        basic.nack 60 120 tag:l multiple requeue
        confirm.select 85 10 no-wait
        confirm.select-ok 85 11
        tx.select 90 10
        tx.select-ok 90 11
        tx.commit 90 20
        tx.commit-ok 90 21
        tx.rollback 90 30
        tx.rollback-ok 90 31
        """;

    private static readonly Dictionary<string, string[]> ByName = Specification
        .Split('\n')
        .Select(line => line.Split(' '))
        .ToDictionary(words => words[0]);

    private static readonly Dictionary<long, string[]> ById = ByName.Values.ToDictionary(IdOf);

    public static IEnumerable<string> Names => ByName.Keys;

    public string this[string field] => Values.GetValueOrDefault(field, "");

    public Content? Content { get; set; }

    public bool HasContent => Name is "basic.return" or "basic.deliver" or "basic.get-ok";

    public bool ExpectsReply => ByName.ContainsKey($"{Name}-ok") && !Has("no-wait");

    public long Number(string field) => Has(field) ? long.Parse(this[field]) : 0;

    public bool Has(string field) => Values.ContainsKey(field);

    /// <summary>The fields for which <see cref="Encode"/> takes values.</summary>
    public static IEnumerable<string> FieldsOf(string name) => ByName[name].Skip(3).Where(field => field != "ticket:u");

    /// <param name="values">In the order of the fields, without the ticket. Missing ones are empty.</param>
    public static byte[] Encode(string name, params object?[] values)
    {
        List<byte> bytes = [.. Fields.Encode('i', IdOf(ByName[name]))];
        var (next, bit) = (0, 0);
        foreach (var field in ByName[name].Skip(3))
        {
            var value = field == "ticket:u" ? null : values.ElementAtOrDefault(next++);
            if (field is [.., ':', var type])
            {
                bytes.AddRange(Fields.Encode(type, value));
                bit = 0;
                continue;
            }

            if (bit == 0)
                bytes.Add(0);
            bytes[^1] |= (byte)(Convert.ToByte(value) << bit++);
        }

        return [.. bytes];
    }

    /// <summary>Leaves out fields that are empty or zero.</summary>
    public static Method Decode(byte[] payload)
    {
        var reader = new FieldReader(payload);
        var id = reader.Number('i');
        var words = ById.GetValueOrDefault(id) ?? throw new InvalidDataException($"Method {id & 0xFFFF} of class {id >> 16} is unknown.");
        var (method, bits, bit) = (new Method(words[0], []), 0L, 0);
        foreach (var field in words.Skip(3))
        {
            if (field is [.. var name, ':', var type])
            {
                if (reader.Text(type) is not ("" or "0" or "{}") and var text)
                    method.Values[name] = text;
                bit = 0;
                continue;
            }

            if (bit == 0)
                bits = reader.Number('B');
            if ((bits & (1L << bit)) != 0)
                method.Values[field] = "";
            bit++;
        }

        return reader.IsAtEnd ? method : throw new InvalidDataException($"{method.Name} has bytes after its fields.");
    }

    public override string ToString() => Name + string.Concat(Values.Select(pair => $" {pair.Key}={pair.Value}".TrimEnd('=')));

    private static long IdOf(string[] words) => (long.Parse(words[1]) << 16) | long.Parse(words[2]);
}

namespace LogCluster.RocketMq.Wire;

/// <summary>Reads the fields of a send or reply request. Version 2 of these requests names its fields with single letters.</summary>
internal readonly struct SendHeader(Command request)
{
    public string ProducerGroup => Names.Identifier(request[NameOf("a", "producerGroup")]);

    public string Topic => request[NameOf("b", "topic")];

    /// <summary>The queue count for a topic that this request creates.</summary>
    public int DefaultQueueCount => request.Int(NameOf("d", "defaultTopicQueueNums"), fallback: 4);

    /// <summary>The selected queue; negative to let the broker choose.</summary>
    public int QueueId => request.Int(NameOf("e", "queueId"));

    public int SystemFlags => request.Int(NameOf("f", "sysFlag"));

    public long BornMs => request.Long(NameOf("g", "bornTimestamp"));

    public int Flag => request.Int(NameOf("h", "flag"), fallback: 0);

    public string Properties => request.Optional(NameOf("i", "properties")) ?? "";

    public int Attempts => Math.Max(0, request.Int(NameOf("j", "reconsumeTimes"), fallback: 0));

    /// <summary>The consumer's retry limit; negative for the default.</summary>
    public int RetriesMax => request.Int(NameOf("l", "maxReconsumeTimes"), fallback: -1);

    public bool IsBatch => request.Code == (int)RequestCode.SendBatch || request.Flag(NameOf("m", "batch"));

    private string NameOf(string letter, string name) => request.Fields.ContainsKey("b") ? letter : name;
}

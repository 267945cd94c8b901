using LogCluster.AmqpComparison.Running;

namespace LogCluster.AmqpComparison.Sequences;

/// <summary>Generates the steps of a seed: a topology, random actions on it, and a last look at all that is left.</summary>
internal sealed class Sequence
{
    private const int ActionCount = 50;
    private const int ChannelCount = 2;

    private readonly List<Step> _steps = [];
    private readonly Dice _dice;
    private readonly TopologyActions _topology;

    private Sequence(int seed)
    {
        _dice = new(seed);
        _topology = new(_dice.Next());
    }

    public static List<Step> Generate(int seed)
    {
        var sequence = new Sequence(seed);
        sequence.AddTopology();
        sequence.AddActions();
        sequence.AddLastLook();
        return sequence._steps;
    }

    private void AddTopology()
    {
        Add(0, 1, (channel, _) => channel.Send("queue.declare", channel.Run.Resolve(TopologyActions.DeadQueue), false, true));
        // Or an empty name could stand for that queue.
        Add(0, 1, ClosingActions.CloseChannel);
        foreach (var index in Enumerable.Range(0, Run.ExchangeCount))
            Add(0, 1, (channel, dice) => _topology.DeclareExchange(channel, dice, $"$x{index}", isUsual: true));
        foreach (var queue in Dice.Queues)
            Add(0, 1, (channel, dice) => _topology.DeclareQueue(channel, dice, queue, isUsual: true));
        foreach (var index in Enumerable.Range(0, TopologyActions.BindingCount))
            Add(0, 1, (channel, dice) => _topology.Binding(channel, dice, "bind", index));
    }

    /// <summary>Each sequence has its own weights, so that some go deep into one feature.</summary>
    private void AddActions()
    {
        var consume = new ConsumeActions(_dice.Of(Prefetch.None, Prefetch.EachConsumer, Prefetch.EachConsumer, Prefetch.Global));
        var (transactions, replies) = (_dice.Of(0, 0, 0, 6), _dice.Of(0, 0, 0, 8));
        (int, Action<Channel, Dice>)[] actions =
        [
            (_dice.Of(4, 12, 50), _topology.Any),
            (6, _topology.Restore),
            (25, PublishActions.Publish),
            (1, PublishActions.PublishWrongly),
            (3, PublishActions.PublishAndLook),
            (_dice.Of(0, 4), (channel, dice) => channel.Send("confirm.select", dice.Percent(10))),
            (transactions, (channel, _) => channel.Send("tx.select")),
            (3 * transactions, PublishActions.EndTransaction),
            (replies, PublishActions.Request),
            (replies, PublishActions.Reply),
            (_dice.Of(3, 10, 14), consume.Consume),
            (2, consume.Limit),
            (3, ConsumeActions.Cancel),
            (_dice.Of(3, 12), ConsumeActions.Get),
            (25, ConsumeActions.Acknowledge),
            (2, ConsumeActions.Recover),
            (2, ClosingActions.CloseChannel),
        ];
        for (var i = 0; i < ActionCount; i++)
        {
            var client = _dice.Of(0, 0, 1);
            if (_dice.Percent(98))
                Add(client, _dice.Of(1, 1, 1, ChannelCount), _dice.Weighted(actions));
            else
            {
                Add(client, ChannelCount, ClosingActions.CloseChannel);
                Add(client, 1, ClosingActions.EndConnection);
            }
        }
    }

    private void AddLastLook()
    {
        for (var i = 0; i < Run.ClientCount * ChannelCount; i++)
            Add(i / ChannelCount, 1 + (i % ChannelCount), ClosingActions.CloseChannel);
        foreach (var index in Enumerable.Range(0, Run.ExchangeCount))
            Add(1, 1, (channel, _) => channel.Send("exchange.declare", channel.Run.Resolve($"$x{index}"), "", true));
        foreach (var queue in Dice.Queues.Append(TopologyActions.DeadQueue))
            Add(0, 1, (channel, _) => channel.Send("basic.consume", channel.Run.Resolve(queue), "", false, true));
    }

    /// <summary>A step has its own seed, so it stays the same when others are removed.</summary>
    private void Add(int client, int number, Action<Channel, Dice> act)
    {
        var seed = _dice.Next();
        _steps.Add(new(client, number, channel => act(channel, new(seed))));
    }
}

using LogCluster.Amqp.Wire;

namespace LogCluster.Amqp.Topologies;

/// <summary>
/// The bindings of a headers exchange. One that needs any of its conditions is filed under each of them. One that needs all is filed under
/// the rarest, and checked when a message meets that. A condition without a value asks only that the header is there.
/// </summary>
internal sealed class HeaderIndex : IBindingIndex
{
    private const string MatchKey = "x-match";

    private readonly BindingsBy<Condition> _filed = new();
    private readonly Dictionary<AmqpBinding, Condition[]> _required = [];

    public static bool IsValid(FieldTable arguments) => ModeOf(arguments) is "all" or "any" or "all-with-x" or "any-with-x";

    public void Add(AmqpBinding binding)
    {
        var conditions = ConditionsOf(binding);
        if (ModeOf(new(binding.Record.Arguments)) is "all" or "all-with-x")
        {
            _required.Add(binding, conditions);
            conditions = [conditions.DefaultIfEmpty(Condition.Always).MinBy(condition => _filed[condition].Count)];
        }

        foreach (var condition in conditions)
            _filed.Add(condition, binding);
    }

    public void Remove(AmqpBinding binding)
    {
        _required.Remove(binding);
        foreach (var condition in ConditionsOf(binding).Append(Condition.Always))
            _filed.Remove(condition, binding);
    }

    public void Match(List<string> keys, MessageProperties properties, List<AmqpBinding> matches)
    {
        HashSet<Condition> met = [Condition.Always];
        foreach (var header in properties.Headers.Fields)
            met.UnionWith([new(header.Name, null), new(header.Name, header.Identity)]);
        matches.AddRange(
            met.SelectMany(condition => _filed[condition]).Where(binding => met.IsSupersetOf(_required.GetValueOrDefault(binding, [])))
        );
    }

    private static string? ModeOf(FieldTable arguments) => arguments.Find(MatchKey) is { } mode ? mode.Text : "all";

    private static Condition[] ConditionsOf(AmqpBinding binding)
    {
        var arguments = new FieldTable(binding.Record.Arguments);
        var countsAll = ModeOf(arguments) is "all-with-x" or "any-with-x";
        return
        [
            .. from field in arguments.Fields
            where countsAll ? field.Name != MatchKey : field.Name is not ['x', '-', ..]
            select new Condition(field.Name, field.IsVoid ? null : field.Identity),
        ];
    }

    private readonly record struct Condition(string? Name, string? Value)
    {
        public static Condition Always => default;
    }
}

using System.Collections;
using System.Reflection;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Counts the entries of every collection that an object of the node reaches, by the field that holds it.</summary>
internal static class CollectionCensus
{
    private const BindingFlags OwnFields = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    public static Dictionary<string, int> Of(object root)
    {
        var counts = new Dictionary<string, int>();
        var seen = new HashSet<object>(ReferenceEqualityComparer.Instance);
        var waiting = new Stack<object>([root]);
        while (waiting.TryPop(out var current))
        {
            foreach (var (field, value) in PartsOf(current).Where(part => IsOfNode(part.Value) && seen.Add(part.Value!)))
            {
                waiting.Push(value!);
                if (
                    field?.DeclaringType?.Namespace?.StartsWith("LogCluster", StringComparison.Ordinal) == true
                    && CountOf(value!) is { } count
                )
                {
                    var name = $"{field.DeclaringType.Name}.{field.Name}";
                    counts[name] = counts.GetValueOrDefault(name) + count;
                }
            }
        }

        return counts;
    }

    /// <summary>The machine and the test are no part of the node, and buffers are not collections.</summary>
    private static bool IsOfNode(object? value) =>
        value is not (null or string or byte[] or MemberInfo or Pointer or ExecutionContext)
        && value.GetType() is { IsPrimitive: false } type
        && !type.IsEnum
        && type.Assembly != typeof(Simulation.SimulatedWorld).Assembly
        && type.Assembly != typeof(CollectionCensus).Assembly;

    private static IEnumerable<(FieldInfo? Field, object? Value)> PartsOf(object value)
    {
        if (value is Array array)
        {
            foreach (var element in array)
                yield return (null, element);
        }

        for (var type = value.GetType(); type is not null; type = type.BaseType)
        {
            foreach (var field in type.GetFields(OwnFields))
                yield return (field, field.GetValue(value));
        }
    }

    private static int? CountOf(object value) =>
        value switch
        {
            _ when value.GetType().Namespace?.StartsWith("System.Collections", StringComparison.Ordinal) != true && value is not Array =>
                null,
            Array array => array.Length,
            ValueType and IEnumerable when value.GetType().GetProperty("IsDefault")?.GetValue(value) is true => 0,
            ICollection collection => collection.Count,
            _ => value.GetType().GetProperty("Count")?.GetValue(value) as int?,
        };
}

using System.Collections;
using System.Globalization;
using System.Reflection;

namespace LogCluster.Simulation.Reloads;

/// <summary>
/// A state as values by path. It reads private fields too, so a new field is compared unless somebody names it as derived state.
/// </summary>
/// <param name="ignored">Names of fields and properties, without a leading underscore, that no file holds.</param>
internal sealed class StateFields(params string[] ignored)
{
    /// <summary>A cycle would otherwise take all the memory of the machine.</summary>
    private const int PathLengthMax = 4_000;

    private readonly SortedDictionary<string, string> _values = new(StringComparer.Ordinal);

    public StateFields Add(string path, object? value)
    {
        switch (value)
        {
            case null or string or IFormattable or bool:
                _values.Add(path, Convert.ToString(value ?? "null", CultureInfo.InvariantCulture)!);
                break;
            case ReadOnlyMemory<byte> bytes:
                _values.Add(path, Convert.ToHexString(bytes.Span));
                break;
            case IDictionary entries when value.GetType().Name == typeof(Dictionary<,>).Name:
                // Its order depends on its history.
                foreach (DictionaryEntry entry in entries)
                    Add($"{path}[{entry.Key}]", entry.Value);
                break;
            case IEnumerable items:
                foreach (var (index, item) in items.Cast<object?>().Index())
                    Add($"{path}[{index}]", item);
                break;
            case var _ when value.GetType() is { IsGenericType: true } type && type.GetGenericTypeDefinition() == typeof(Lazy<>):
                // An index of other fields, which only one of the two states may have built.
                break;
            default:
                AddFields(path, value);
                break;
        }

        return this;
    }

    private void AddFields(string path, object value)
    {
        if (path.Length > PathLengthMax)
            throw new InvalidOperationException($"The state refers to itself: {path}");
        foreach (var field in FieldsOf(value.GetType()))
        {
            // The compiler names the field of a property <Name>k__BackingField.
            var name = field.Name.TrimStart('_', '<').Split('>')[0];
            if (!ignored.Contains(name, StringComparer.OrdinalIgnoreCase))
                Add($"{path}.{name}", field.GetValue(value));
        }
    }

    /// <summary>Describes the first field in which the loaded state differs from this one; null if there is none.</summary>
    public string? DifferenceOf(StateFields loaded) =>
        _values
            .Keys.Union(loaded._values.Keys, StringComparer.Ordinal)
            .Where(path => ValueAt(path) != loaded.ValueAt(path))
            .Select(path => $"{path} is {ValueAt(path)} in memory, and {loaded.ValueAt(path)} when it is loaded")
            .FirstOrDefault();

    private static IEnumerable<FieldInfo> FieldsOf(Type? type) =>
        type is null
            ? []
            : type.GetFields(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly)
                .Concat(FieldsOf(type.BaseType));

    private string ValueAt(string path) => _values.GetValueOrDefault(path, "missing");
}

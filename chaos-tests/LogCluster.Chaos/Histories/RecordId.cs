using System.Globalization;

namespace LogCluster.Chaos.Histories;

/// <summary>
/// The value of a record, such as <c>idempotent.2/17</c>: the eighteenth record of the second producer that the client <c>idempotent</c>
/// created. A producer sends its records in the order of their numbers.
/// </summary>
internal readonly record struct RecordId(string Client, int Producer, int Number)
{
    public static RecordId Parse(string value)
    {
        var (dot, slash) = (value.LastIndexOf('.'), value.LastIndexOf('/'));
        return new RecordId(value[..dot], ParseNumber(value[(dot + 1)..slash]), ParseNumber(value[(slash + 1)..]));
    }

    private static int ParseNumber(string text) => int.Parse(text, CultureInfo.InvariantCulture);

    public override string ToString() => $"{Client}.{Producer}/{Number}";
}

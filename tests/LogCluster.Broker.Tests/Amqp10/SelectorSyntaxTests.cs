using System.Text.RegularExpressions;
using LogCluster.Protocol.Amqp;
using LogCluster.Rules.Selectors;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

public sealed class SelectorSyntaxTests
{
    private static readonly MessageProperties Order = new(
        MessageSections
            .Split(
                Message(
                    "",
                    Composite(Descriptor.Properties, 7L, null, null, "invoice", null, "c-1"),
                    Described(
                        Descriptor.ApplicationProperties,
                        new Table
                        {
                            ["n"] = 10,
                            ["city"] = "Côte d'Or",

                            ["a-b"] = true,
                            ["raw"] = new byte[1],
                            ["long"] = new string('a', 50_000),
                        }
                    )
                )
            )
            .Sections.Bytes
    );

    [Theory]
    [InlineData("n = 0xA AND n = 012 AND n = 10L AND n = 1e+1 AND n = 10. AND n * .5f = 5", true)]
    [InlineData("n - 4 - 3 = 3 AND 2 + n * -2 = -18 AND n / 4 = 2 AND n / 4.0 = 2.5 AND n % 4 = 2", true)]
    [InlineData("9007199254740993 + 0 = 9007199254740992", false)]
    [InlineData("n / 0 = 1", null)]
    [InlineData("-9223372036854775808 / -1 = 1", null)]
    [InlineData("n = 10 or n = 1 and false", true)]
    [InlineData("n = '10' OR n <> '10' OR raw = 0", false)]
    [InlineData("n BETWEEN 10 AND 10 AND n NOT BETWEEN 1 AND 9", true)]
    [InlineData("city IN ('x', 'Côte d''Or') AND city NOT IN ('')", true)]
    [InlineData("größe IS NULL AND \"a-b\" AND raw IS NOT NULL AND N IS NULL", true)]
    [InlineData("missing NOT IN ('x') OR missing LIKE '%' OR missing + 1 > 0", null)]
    [InlineData("n NOT IN ('x')", null)]
    [InlineData("n LIKE '10'", false)]
    [InlineData("missing AND FALSE", false)]
    [InlineData("missing OR TRUE", true)]
    [InlineData("'5%' LIKE '_!%' ESCAPE '!' AND '55' NOT LIKE '_!%' ESCAPE '!'", true)]
    [InlineData("JMSMessageID = 'ID:AMQP_ULONG:7' AND JMSType = 'invoice' AND JMSCorrelationID = 'c-1'", true)]
    [InlineData("AMQPriority = 4 AND AMQDurable = 'NON_DURABLE' AND AMQTimestamp = 0 AND AMQExpiration = 0", true)]
    [InlineData("JMSPriority = 4 AND JMSDeliveryMode = 'NON_PERSISTENT' AND JMSTimestamp = 0", true)]
    public void A_condition_is_true_false_or_unknown(string condition, bool? expected) =>
        Assert.Equal((expected == true, expected == false), (Matches(condition), Matches($"NOT ({condition})")));

    [Theory]
    [InlineData("n = ", 5)]
    [InlineData("n == 1", 4)]
    [InlineData("n = 'open", 5)]
    [InlineData("(n = 1", 7)]
    [InlineData("n IN ()", 7)]
    [InlineData("n = 09", 5)]
    [InlineData("n + 1", 6)]
    [InlineData("n NOT 1", 7)]
    [InlineData("n LIKE 'a' ESCAPE ''", 8)]
    public void An_error_gives_its_position(string selector, int position) =>
        Assert.Contains($"position {position}:", Assert.Throws<FormatException>(() => MessageSelector.Parse(selector)).Message);

    [Theory]
    [InlineData("n > 1 AND ('a' = JMSCorrelationID)", "a")]
    [InlineData("JMSCorrelationID = 'a' OR n > 1", null)]
    [InlineData("NOT JMSCorrelationID = 'a'", null)]
    [InlineData("(JMSCorrelationID = 'a') = FALSE", null)]
    public void Only_a_required_correlation_id_uses_the_index(string selector, string? id) =>
        Assert.Equal(id, MessageSelector.Parse(selector)!.CorrelationId);

    [Fact]
    public void Nesting_and_work_are_limited_but_chains_are_not()
    {
        Assert.True(Matches(string.Join(" OR ", Enumerable.Range(-50_000, 50_011).Select(n => $"n = {n}"))));
        Assert.True(Matches($"{string.Join('+', Enumerable.Repeat(1, 50_000))} = 50000"));
        Assert.All(["(", "NOT ", "-"], prefix =>
            Assert.Throws<FormatException>(() => Matches(string.Concat(Enumerable.Repeat(prefix, 50_000))))
        );
        var fields = new JmsFields(Order);
        MessageSelector.Parse($"long LIKE '%{new string('a', 20_000)}_b%'")!.Matches(fields);
        Assert.InRange(fields.Steps, 1_000_001, 1_010_000);
    }

    [Fact]
    public void Literal_patterns_and_many_properties_take_linear_work()
    {
        var fields = new JmsFields(Order);
        Assert.False(MessageSelector.Parse($"long LIKE '%{new string('a', 20_000)}b%'")!.Matches(fields));
        Assert.InRange(fields.Steps, 1, 50_000);

        var missing = string.Join(" OR ", Enumerable.Range(0, 1_000).Select(n => $"p{n} = 1"));
        Assert.True(MessageSelector.Parse($"{missing} OR n = 10")!.Matches(fields));
        Assert.InRange(fields.Steps, 1, 150_000);
    }

    [Fact]
    public void A_literal_segment_is_found_after_a_partial_match()
    {
        var random = new Random(1);
        for (var i = 0; i < 5_000; i++)
        {
            var (text, part) = (random.GetString("ab", 30), random.GetString("ab", random.Next(8)));
            Assert.True(text.Contains(part, StringComparison.Ordinal) == Matches($"'{text}' LIKE '%{part}%'"), $"{text} {part}");
        }
    }

    [Fact]
    public void Like_agrees_with_a_regular_expression()
    {
        var random = new Random(1);
        for (var i = 0; i < 5_000; i++)
        {
            var (text, pattern) = (random.GetString("ab", random.Next(7)), random.GetString("ab%_", random.Next(7)));
            var expected = Regex.IsMatch(
                text,
                $"^{pattern.Replace('_', '.').Replace("%", ".*")}$",
                RegexOptions.None,
                TimeSpan.FromMinutes(1)
            );
            Assert.True(expected == Matches($"'{text}' LIKE '{pattern}'"), $"{text} {pattern}");
        }
    }

    [Fact]
    public void Random_text_is_rejected_or_evaluated()
    {
        var (random, words) = (
            new Random(1),
            "n|city|(|)|'|'a'|\"|0|0x|9|.|e|L|-|/|%|=|<|,| NOT | OR | IN | LIKE | IS |NULL|\0".Split('|')
        );
        for (var i = 0; i < 20_000; i++)
        {
            var text = string.Concat(random.GetItems(words, random.Next(1, 8)));
            Assert.True(Record.Exception(() => Matches(text)) is null or FormatException, text);
        }
    }

    private static bool Matches(string selector) => MessageSelector.Parse(selector)!.Matches(new JmsFields(Order));
}
